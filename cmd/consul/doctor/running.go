package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"consul.internal/configs/debugconfig"
	"consul.internal/gossip/cloudjoin"
)

// takeRunning takes the settings from the running agent if the package's files cannot be its configuration: they
// do not exist, or it reads no files. It reports whether the files are still to be checked.
func (p *checker) takeRunning(ctx context.Context) (useFiles bool) {
	_, err := os.Stat(p.etc(packageConfig))
	packaged := !errors.Is(err, fs.ErrNotExist)
	self, err := p.describe(ctx)
	s := debugconfig.Settings(self["DebugConfig"])
	switch {
	case packaged && (s == nil || len(s.Paths.Config) > 0):
		return true
	case s != nil:
		p.Settings, p.fromAgent = s, true
		p.ok("configuration", "the running agent does not read %s, so its own settings are checked", packageConfig)
	case err != nil && !absent(err):
		p.unanswered(err)
	default:
		p.fault("configuration", "name the files with -config-dir, or a running agent with -http-addr",
			"%s does not exist, and no agent here tells its settings", packageConfig)
	}
	return false
}

// hidesCredentials reports whether list came from the running agent and has a cloud join string. The agent hides the
// secrets in those, so doctor cannot ask the provider.
func (p *checker) hidesCredentials(list []string) bool {
	return p.fromAgent && slices.ContainsFunc(list, cloudjoin.Is)
}

// absent reports whether err says that nothing listens at the agent's address.
func absent(err error) bool {
	return strings.Contains(err.Error(), "connection refused") || strings.Contains(err.Error(), "no such file")
}
