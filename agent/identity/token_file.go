package identity

import (
	"path/filepath"

	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/model/trust"
)

// TokenFileBeside returns the path of the token file for commands, which "consul enroll -dir" writes next to an identity_dir.
func TokenFileBeside(dir string) string {
	return filepath.Join(filepath.Dir(filepath.Clean(dir)), "token")
}

// RenewTokenFile replaces an outdated secret of the machine's read-only token in the file at path. It leaves any other token alone,
// and does nothing if the file cannot be read.
func RenewTokenFile(path string, id *trust.Identity) error {
	saved, _ := hclconf.ReadToken(path)
	current := id.Secrets().ReadOnly
	if _, own := trust.GenerationOf(id.Self.Accessors.ReadOnly, saved); !own || saved == current {
		return nil
	}
	return durable.WriteFile(path, []byte(current+"\n"))
}
