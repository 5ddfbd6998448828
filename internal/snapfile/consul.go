package snapfile

import (
	"encoding/json"
	"errors"
	"io"
	"os"

	"consul.internal/internal/fault"
)

// ErrConsul is the error for an intact snapshot of HashiCorp Consul. Its archive has our layout, but
// its state is in another format.
var ErrConsul = fault.Newf(fault.Invalid, `the snapshot was saved by HashiCorp Consul, whose format this program does not read.
Restore it into a temporary Consul, and migrate from there. OLD is the binary that saved FILE:
    OLD agent -dev -http-port=18500 -server-port=18300 -serf-lan-port=18301 -serf-wan-port=-1 -dns-port=-1 -grpc-port=-1 &
    OLD snapshot restore -http-addr=127.0.0.1:18500 FILE
    consul migrate 127.0.0.1:18500
If it has ACLs, put one of its management tokens into CONSUL_SOURCE_TOKEN, and add these options:
    to "OLD agent":            -hcl="acl { enabled = true tokens { master = \"$CONSUL_SOURCE_TOKEN\" } }"
    to "OLD snapshot restore": -token="$CONSUL_SOURCE_TOKEN"`)

// ofConsul reports whether HashiCorp Consul wrote the given meta.json. Only Consul includes the raft configuration in that file.
func ofConsul(meta []byte) bool {
	var m struct{ Configuration *struct{} }
	return json.Unmarshal(meta, &m) == nil && m.Configuration != nil
}

// Recognize detects a snapshot that was passed to a command expecting something else. If the file at path is an intact archive,
// Recognize returns an error that says how to restore it. Otherwise it returns nil.
func Recognize(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // opened read-only
	switch _, err := unpack(f, io.Discard, MaxState); {
	case err == nil:
		return errors.New(`the file is a snapshot of this program: use "consul snapshot restore"`)
	case errors.Is(err, ErrConsul):
		return err
	}
	return nil
}
