package configentry

import (
	"fmt"

	"consul.internal/internal/fault"
	"consul.internal/model/clientnet"
)

// ClientNetworks tells the agents of all datacenters the locations of DNS clients that run no agent.
type ClientNetworks struct {
	Networks []clientnet.Network `json:",omitempty" level:"8"`
}

// IsNetworks reports whether e, which may be nil, has the kind client-networks.
func (e *Entry) IsNetworks() bool { return e != nil && e.Kind == KindClientNetworks }

// Networks returns the networks of a client-networks entry. It returns nil if e is nil or of another kind.
func (e *Entry) Networks() []clientnet.Network {
	return valueOf(valueOf(e).Body.ClientNetworks).Networks
}

func (c *ClientNetworks) normalize() {}

func (c *ClientNetworks) validate(e *Entry) error {
	if e.Name != ClientNetworksName {
		return fault.Newf(fault.Invalid, "there is one %s entry for all sites: set its Name to %q", e.Kind, ClientNetworksName)
	}
	if err := clientnet.Check(c.Networks); err != nil {
		return fault.Newf(fault.Invalid, "Networks: %w", err)
	}
	return nil
}

func (w *inspector) networks(c *ClientNetworks) {
	if len(c.Networks) == 0 {
		w.addf("it has no Networks, and so no effect")
	}
	seen := map[string]bool{}
	for i, n := range c.Networks {
		if !seen[n.Datacenter] {
			w.datacenter(fmt.Sprintf("Networks[%d]", i), n.Datacenter)
		}
		seen[n.Datacenter] = true
	}
}
