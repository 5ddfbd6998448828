package configs

import (
	"cmp"
	"path/filepath"
	"strings"

	"consul.internal/agent/containers"
	"consul.internal/model/catalog"
)

type containersFile struct {
	Enabled    *bool   `hcl:"enabled" doc:"register the containers of Docker or Podman on this machine"`
	Socket     *string `hcl:"socket" doc:"path of the engine's Unix socket, to which access is as good as root; /var/run/docker.sock if not set"`
	Token      *string `hcl:"token" reload:"yes" doc:"ACL token that registers the services of containers; if not set, the anonymous token, or the agent token of an enrolled machine"`
	Network    *string `hcl:"network" doc:"containers in this network are registered with their own address, and not with published ports"`
	ImageNames *bool   `hcl:"image_names" doc:"accept a service name or ID that only the image gives"`
	Unnamed    *bool   `hcl:"unnamed" doc:"register containers without a service name under the name of their image"`
}

// containers resolves the containers block. s.Agent must already be resolved, because containers sets some of its fields.
func (r *resolver) containers(s *Settings) containers.Config {
	f := r.f.Containers
	c := containers.Config{
		Enabled: value(f.Enabled), Socket: strings.TrimPrefix(cmp.Or(value(f.Socket), "/var/run/docker.sock"), "unix://"),
		Network: value(f.Network), ImageNames: value(f.ImageNames), Unnamed: value(f.Unnamed),
		NodeName: s.Node.Name, Address: s.Addresses.AdvertiseLAN, OtherAddress: s.Addresses.AdvertiseLANIPv6,
	}
	if c.Address.Is6() {
		c.OtherAddress = s.Addresses.AdvertiseLANIPv4
	}
	if s.Agent.DataDir != "" {
		c.File = filepath.Join(s.Agent.DataDir, "containers.json")
	}
	s.Agent.Containers, s.Agent.Set.ContainerToken = c.Enabled, value(f.Token)
	if !filepath.IsAbs(c.Socket) {
		r.errorf("containers.socket", "containers.socket must be the absolute path of a Unix socket, such as /run/podman/podman.sock")
	}
	if !catalog.Printable(value(f.Token)) {
		r.errorf("containers.token", "containers.token contains a newline or another control character: remove it")
	}
	deniesByDefault := s.ACL.Enabled && s.ACL.DefaultPolicy == "deny"
	hasToken := value(f.Token) != "" || value(r.f.IdentityDir) != ""
	switch {
	case f.Enabled == nil && f != containersFile{}:
		r.warnf(r.first("containers.socket", "containers.token", "containers.network", "containers.image_names", "containers.unnamed"),
			"the containers block has no effect: set containers.enabled = true")
	case c.Enabled && deniesByDefault && !hasToken:
		r.warnf("containers.enabled", "containers are registered with the anonymous token: set containers.token to one with service:write")
	}
	if !c.Enabled {
		return containers.Config{}
	}
	return c
}
