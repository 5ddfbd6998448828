package command

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/internal/hclconf"
)

// RootTokenFile contains the token that "consul init" or "consul enroll" has saved for root's commands.
const RootTokenFile = "/etc/consul.token"

// IdentityDir is the identity_dir of the package's agent.
const IdentityDir = "/var/lib/consul-identity"

// DataDir is the data_dir of the package's agent.
const DataDir = "/var/lib/consul"

// The default address of an agent, and that of the API client.
const local, clientDefault = "127.0.0.1:8500", "localhost:8500"

// renewSavedToken writes the machine's current read-only token to path, if that file contains an outdated token. It does nothing for users
// other than root, because they can read neither file. If the renewal fails, the user sees the agent's refusal of the outdated token.
func renewSavedToken(path, identityDir string) {
	if id, err := identity.Inspect(identityDir); err == nil {
		_ = identity.RenewTokenFile(path, id)
	}
}

// useSavedToken gives cfg the token in path, unless the user has specified a token, or an agent other than this machine's.
// It withholds the token if the local secret in identityDir does not list the default address, because any user could listen there.
// The token then travels only over connections that the agent has accepted.
// An empty -token counts as specified: an unset shell variable must not select the management token.
func (c *Command) useSavedToken(cfg *api.Config, path, identityDir string) {
	addr := strings.TrimPrefix(cfg.Address, "http://")
	if cfg.Token != "" || cfg.TokenFile != "" || c.givenEmpty("token") || (addr != local && addr != clientDefault) {
		return
	}
	secret, err := identity.LoadLocalSecret(identityDir)
	if listed := err == nil && secret.IsFor(local); !listed && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	// Reading fails for other users, and on machines that are not enrolled.
	if token, err := hclconf.ReadToken(path); err == nil {
		cfg.Token, cfg.Address = token, local
		cfg.Transport = OwnAgentTransport(path, identityDir, DataDir)
	}
}

// useOwnAgent points cfg at the agent whose local secret is in dir. It replaces localhost with the agent's loopback address.
// If the user has not specified an address, it also uses the agent's port.
//
// The agent's user can write that file.
// Therefore only loopback addresses are accepted, and useSavedToken sends the token only to the default address.
func useOwnAgent(cfg *api.Config, dir string, named bool) {
	port, ok := strings.CutPrefix(strings.TrimPrefix(cfg.Address, "http://"), "localhost:")
	if !ok || dir == "" || cfg.Scheme == "https" {
		return
	}
	secret, err := identity.LoadLocalSecret(dir)
	if err != nil {
		return
	}
	candidates := []string{"127.0.0.1:" + port, "[::1]:" + port}
	for _, own := range secret.Addresses { // the listeners of HTTPS come last
		at, err := netip.ParseAddrPort(own)
		switch {
		case err != nil || named || cfg.Token != "" || cfg.TokenFile != "":
		case at.Addr().IsUnspecified():
			candidates = append(candidates, fmt.Sprintf("127.0.0.1:%d", at.Port()))
		case at.Addr().IsLoopback():
			candidates = append(candidates, own)
		}
	}
	if i := slices.IndexFunc(candidates, secret.IsFor); i >= 0 {
		cfg.Address = candidates[i]
	}
}
