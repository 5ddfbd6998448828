package lab

import (
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// dnsTimeout is longer than the time after which an agent gives up on its recursors.
const dnsTimeout = time.Minute

// Exchange sends a query from a program on the machine to the agent's DNS port.
func (n *Node) Exchange(query *dns.Msg) (*dns.Msg, error) {
	return n.cluster.Exchange(n.IP, "127.0.0.1:8600", query)
}

// Exchange sends a query from a host to an address over UDP, and repeats it over TCP if the reply is truncated.
func (c *Cluster) Exchange(from, to string, query *dns.Msg) (*dns.Msg, error) {
	over := func(network string) (*dns.Msg, error) {
		conn, err := c.Net.Host(from).DialContext(c.T.Context(), network, to)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		reply, _, err := (&dns.Client{Timeout: dnsTimeout}).ExchangeWithConn(query, &dns.Conn{Conn: conn})
		return reply, err
	}
	reply, err := over("udp")
	if err == nil && reply.Truncated {
		return over("tcp")
	}
	return reply, err
}

// Dig asks the agent for a name, with EDNS. If no reply comes, it fails the test and returns SERVFAIL.
func (n *Node) Dig(name string, qtype uint16) *dns.Msg {
	n.cluster.T.Helper()
	query := new(dns.Msg).SetQuestion(dns.Fqdn(name), qtype).SetEdns0(4096, false)
	reply, err := n.Exchange(query)
	if err != nil {
		n.cluster.T.Errorf("%s does not answer %s: %v", n.Key, name, err)
		return new(dns.Msg).SetRcode(query, dns.RcodeServerFailure)
	}
	return reply
}

// IsStale reports whether a reply has the stale mark.
func IsStale(reply *dns.Msg) bool {
	opt := reply.IsEdns0()
	return opt != nil && slices.ContainsFunc(opt.Option, func(o dns.EDNS0) bool {
		e, ok := o.(*dns.EDNS0_EDE)
		return ok && (e.InfoCode == dns.ExtendedErrorCodeStaleAnswer || e.InfoCode == dns.ExtendedErrorCodeStaleNXDOMAINAnswer)
	})
}

// Addresses returns the sorted addresses of the A records in a reply.
func Addresses(reply *dns.Msg) (addrs []string) {
	for _, rr := range reply.Answer {
		if a, ok := rr.(*dns.A); ok {
			addrs = append(addrs, a.A.String())
		}
	}
	slices.Sort(addrs)
	return addrs
}

// Ask returns the agent's answer for a name below "consul", such as "NOERROR stale 10.2.0.1". A name with a final dot is asked as it is.
func (n *Node) Ask(name string) string {
	n.cluster.T.Helper()
	if !dns.IsFqdn(name) {
		name += ".consul."
	}
	reply := n.Dig(name, dns.TypeA)
	return summary(reply.Rcode, IsStale(reply), Addresses(reply))
}

func summary(rcode int, stale bool, addrs []string) string {
	words := []string{dns.RcodeToString[rcode]}
	if stale {
		words = append(words, "stale")
	}
	return strings.Join(append(words, addrs...), " ")
}
