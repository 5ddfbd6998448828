package judge

import (
	"fmt"
	"net/netip"

	"consul.internal/test/judge/model"
)

// This file has the queries of a visitor: a client whose home is the next datacenter (docs/guides/client-networks.md).

const visitorIP = "198.51.100.7"

// visitorHome returns the namer of the visitor's home.
func (n namer) visitorHome() namer { return namer{(n.own + 1) % n.datacenters, n.datacenters} }

func (n namer) visitorSettings() string {
	return fmt.Sprintf(`dns_config { client_localities = { "%s/32" = { datacenter = %q } } }`, visitorIP, n.visitorHome().own)
}

// visitors returns the names that the visitor asks for. They mean what they mean in its home.
func (n namer) visitors() []*model.Name {
	home := n.visitorHome()
	names := []*model.Name{
		home.in(home.own, "service", "web.service", model.Target{Service: "web"}),
		home.in(home.own, "node", passingNode+".node", model.Target{Node: passingNode}),
		home.across(home.failoverList(), model.InOrder, "resolver with failover", "pay.service", model.Target{Service: "pay"}),
	}
	for _, name := range names {
		name.Form, name.Client = name.Form+", visitor", netip.MustParseAddr(visitorIP)
	}
	return names
}
