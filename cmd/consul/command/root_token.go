package command

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/hclconf"
)

// RootTokenFile has the token that "consul init" or "consul enroll" has saved for root's commands.
const RootTokenFile = "/etc/consul.token"

// useSavedToken gives cfg the token in path, unless the user has named a token or another agent than this machine's.
func useSavedToken(cfg *api.Config, path string) {
	if cfg.Token == "" && cfg.TokenFile == "" && strings.TrimPrefix(cfg.Address, "http://") == "127.0.0.1:8500" {
		cfg.Token, _ = hclconf.ReadToken(path) // fails for other users, and on machines that are not enrolled
	}
}
