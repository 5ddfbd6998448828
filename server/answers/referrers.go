package answers

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
)

// Referrers returns, for each service of any datacenter, the local services with an address that is a name for it. All names are folded.
func (r *Resolver) Referrers() map[string][]string {
	referrers := map[string][]string{}
	for i := range r.state.InstancesWithHostNames() {
		service := catalog.Fold(i.Service.Name)
		for _, name := range i.HostNames() {
			if to := r.serviceBehind(name, maxChain); to != "" && !slices.Contains(referrers[to], service) {
				referrers[to] = append(referrers[to], service)
			}
		}
	}
	return referrers
}

// serviceBehind returns the first service that an address leads to, or "". The chain argument limits how many names it follows.
func (r *Resolver) serviceBehind(address string, chain int) string {
	if address == "" || chain == 0 {
		return ""
	}
	if _, err := netip.ParseAddr(address); err == nil {
		return ""
	}
	name := catalog.Fold(dns.Fqdn(address))
	switch n := r.chooser.Parse(name); n.Kind {
	case authdns.Service, authdns.Mesh:
		return n.Label
	case authdns.Query:
		if q := r.query(n); q != nil {
			return catalog.Fold(q.Service.Service)
		}
	case authdns.Node:
		if node, found := r.state.Node(n.Label); found {
			return r.serviceBehind(node.Address, chain-1)
		}
	}
	if z := r.zoneOf(name); z != nil {
		for _, s := range z.Find(name, catalog.Fold(r.datacenter)).Sets {
			if leads(s) {
				return r.serviceBehind(s.Target(), chain-1)
			}
		}
	}
	return ""
}
