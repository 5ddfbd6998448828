package doctor

import (
	"context"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/condition"
)

// maxAskedDatacenters limits how many remote datacenters remoteNames queries, because each query makes the agent subscribe to that
// datacenter.
const maxAskedDatacenters = 3

// remoteNames checks that the DNS tokens of this agent and its server can resolve names in remote datacenters. The check uses DNS
// queries, so doctor needs no token for it.
func (p *checker) remoteNames(ctx context.Context) {
	if p.self == nil || p.noServer || !p.ACL.Enabled || len(p.Addresses.DNS) == 0 {
		return
	}
	var all []string
	if err := p.get(ctx, "/v1/catalog/datacenters", &all); err != nil {
		return // other checks report an agent or a server that does not answer
	}
	remote := slices.DeleteFunc(all, func(dc string) bool { return dc == p.Node.Datacenter })
	for _, dc := range remote[:min(len(remote), maxAskedDatacenters)] {
		name := dns.Fqdn("consul.service." + dc + "." + p.DNS.Domain)
		if reply, err := p.query(ctx, reachable(p.Addresses.DNS[0]), name); err == nil && isRefusedToken(reply) {
			p.found.Add(condition.RemoteNamesRefused,
				"lookups of names in %s return SERVFAIL here: the DNS token of this agent or of its server is not valid, "+
					"or may not read those names", dc)
		}
	}
}

// isRefusedToken reports whether an agent has failed to answer a name because a DNS token was refused.
func isRefusedToken(reply *dns.Msg) bool {
	opt := reply.IsEdns0()
	return reply.Rcode == dns.RcodeServerFailure && opt != nil && slices.ContainsFunc(opt.Option, func(o dns.EDNS0) bool {
		extended, ok := o.(*dns.EDNS0_EDE)
		return ok && extended.InfoCode == dns.ExtendedErrorCodeProhibited
	})
}

// query asks a DNS server for the addresses of a name.
func query(ctx context.Context, server netip.AddrPort, name string) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return dns.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(dns.DefaultMsgSize, false), server.String())
}
