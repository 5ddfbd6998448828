package command

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/internal/hclconf"
)

// RootTokenFile has the token that "consul init" or "consul enroll" has saved for root's commands.
const RootTokenFile = "/etc/consul.token"

// IdentityDir is the identity_dir of the package's agent.
const IdentityDir = "/var/lib/consul-identity"

// The default address of an agent, and that of the API client.
const local, clientDefault = "127.0.0.1:8500", "localhost:8500"

// renewSavedToken writes the machine's present read-only token into path, if that file has an earlier one. It does nothing for other
// users than root, who can read neither file. After a failure the agent refuses the outdated token, and that is the user's error.
func renewSavedToken(path, identityDir string) {
	if id, err := identity.Load(identityDir); err == nil {
		_ = identity.RenewTokenFile(path, id)
	}
}

// useSavedToken gives cfg the token in path, unless the user has named a token or another agent than this machine's.
func useSavedToken(cfg *api.Config, path string) {
	addr := strings.TrimPrefix(cfg.Address, "http://")
	if cfg.Token != "" || cfg.TokenFile != "" || addr != local && addr != clientDefault {
		return
	}
	// Reading fails for other users, and on machines that are not enrolled.
	if token, err := hclconf.ReadToken(path); err == nil {
		cfg.Token, cfg.Address = token, local // localhost may lead to ::1, where any user can listen
	}
}

// useLoopback replaces the client's default address by the agent's, if the local secret in dir is for that. A machine that has
// enrolled with -existing has a local secret, but no saved token.
func useLoopback(cfg *api.Config, dir string) {
	if dir == "" || strings.TrimPrefix(cfg.Address, "http://") != clientDefault {
		return
	}
	if secret, err := identity.LoadLocalSecret(dir); err == nil && secret.IsFor(local) {
		cfg.Address = local
	}
}
