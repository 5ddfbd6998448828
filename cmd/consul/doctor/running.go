package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"consul.internal/configs/debugconfig"
	"consul.internal/gossip/cloudjoin"
	"consul.internal/model/condition"
)

// takeRunning takes p.Settings from the running agent if /etc/consul.d does not exist or the agent uses no configuration files. It
// returns true if the caller should read the configuration files instead.
func (p *checker) takeRunning(ctx context.Context) (useFiles bool) {
	_, err := os.Stat(p.etc(packageConfig))
	packaged := !errors.Is(err, fs.ErrNotExist)
	self, err := p.describe(ctx)
	p.usual = self
	s := debugconfig.Settings(self["DebugConfig"])
	switch {
	case packaged && (s == nil || len(s.Paths.Config) > 0):
		return true
	case s != nil:
		p.Settings, p.fromAgent = s, true
		p.found.Pass("configuration", "the running agent does not read %s, so its own settings are checked", packageConfig)
	case err != nil && !absent(err):
		p.unanswered(err)
		p.enrolmentStatus(ctx)
	default:
		p.found.Add(condition.ConfigurationNotFound,
			"%s does not exist, and no agent on this machine reports its settings", packageConfig)
	}
	return false
}

// hidesCredentials reports whether list came from the running agent and contains a cloud auto-join string. The agent redacts the
// secrets in such strings, so doctor cannot query the provider.
func (p *checker) hidesCredentials(list []string) bool {
	return p.fromAgent && slices.ContainsFunc(list, cloudjoin.Is)
}

// absent reports whether err says that nothing listens at the agent's address.
func absent(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT)
}
