package resolver

import (
	"context"
	"fmt"

	"github.com/miekg/dns"
)

// RefuseDomain returns an error if the machine's name servers have names in a domain, which the agent would hide (G14).
func (m *Machine) RefuseDomain(ctx context.Context, domain string) error {
	servers := Nameservers(m.read(resolvConf))
	ask := func(name string, qtype uint16) *dns.Msg {
		return m.ask(ctx, servers[:min(len(servers), maxNameservers)], name, qtype)
	}
	if domain != "" && domain != "consul" && resolvesOutside(domain, ask) {
		return fmt.Errorf("the domain %s resolves at this machine's name servers, so the agent would hide the names in it", domain)
	}
	return nil
}

// resolvesOutside reports whether a domain has names that come from no agent. ask returns nil for a failure.
func resolvesOutside(domain string, ask func(name string, qtype uint16) *dns.Msg) bool {
	exists := func(r *dns.Msg) bool { return r != nil && r.Rcode == dns.RcodeSuccess }
	apex := ask(domain, dns.TypeSOA)
	if !exists(apex) {
		return false
	}
	private := ask(privateName(domain), dns.TypeA)
	switch {
	case !exists(private):
		return true
	case len(private.Answer) > 0: // from a wildcard, unless the name servers forward the domain to agents
		a, ok := private.Answer[0].(*dns.A)
		return !ok || a.A.String() != privateAddress
	}
	// These servers give empty answers for missing names too (RFC 9824), so only records count.
	address := ask(domain, dns.TypeA)
	return len(apex.Answer) > 0 || (exists(address) && len(address.Answer) > 0)
}
