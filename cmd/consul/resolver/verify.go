package resolver

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/sleep"
)

const (
	// outsideName is reserved by RFC 2606. Where it has no address, NXDOMAIN still shows that a name server was reached.
	outsideName = "example.com"
	// privateAddress is the address of privateName.
	privateAddress = "192.0.2.1"
	// lookupTimeout is how long a lookup may take, and how long a failing lookup is retried after a change.
	lookupTimeout = 5 * time.Second
)

// outcome is the result of looking up the outside name. A greater value is better.
type outcome int

const (
	failed outcome = iota
	denied         // NXDOMAIN, or an empty answer
	found
)

type outcomes struct{ now, withoutAgent outcome }

// askServers asks the servers of resolv.conf in turn, as the C library does. Unlike getent, it can tell NXDOMAIN from a failure, for
// which it returns nil.
func askServers(ctx context.Context, servers []string, name string, qtype uint16) *dns.Msg {
	client := &dns.Client{Timeout: lookupTimeout}
	for _, server := range servers {
		reply, _, err := client.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name+".", qtype), net.JoinHostPort(server, "53"))
		if err == nil && (reply.Rcode == dns.RcodeSuccess || reply.Rcode == dns.RcodeNameError) {
			return reply
		}
	}
	return nil
}

func askOutside(ctx context.Context, servers []string) outcome {
	switch reply := askServers(ctx, servers, outsideName, dns.TypeA); {
	case reply == nil:
		return failed
	case reply.Rcode == dns.RcodeSuccess && len(reply.Answer) > 0:
		return found
	}
	return denied
}

// lookUpOutside looks up the external name.
// It returns the outcome that the machine's programs get now, and the outcome that they get while the agent is stopped.
func (m *Machine) lookUpOutside(ctx context.Context) (o outcomes) {
	text := m.read(resolvConf)
	servers := Nameservers(text)
	servers = servers[:min(len(servers), maxNameservers)]
	o.now = m.outside(ctx, servers)
	if o.withoutAgent = o.now; agentIsFirst(text) {
		o.withoutAgent = m.outside(ctx, servers[1:])
	}
	return o
}

// privateName returns a name that encodes its own address, so that the agent needs neither a server nor a token to answer it.
func privateName(domain string) string { return "c0000201.addr." + domain }

// resolvedLacksTCP reports whether systemd-resolved reaches the agent over UDP, but not over TCP.
//
// A connection of this process would prove nothing, because SELinux has rules for each program. resolved passes a query with the flags DO
// and CD on as it is, and sends it over TCP if it exceeds 512 bytes. Versions that build their own query pass the test.
func resolvedLacksTCP(ctx context.Context, domain string) bool {
	answers := func(padding int) bool {
		query := new(dns.Msg).SetQuestion(privateName(domain)+".", dns.TypeA).SetEdns0(dns.DefaultMsgSize, true)
		query.CheckingDisabled = true
		query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_PADDING{Padding: make([]byte, padding)}}
		reply, _, err := (&dns.Client{Timeout: lookupTimeout}).ExchangeContext(ctx, query, net.JoinHostPort(stubAddr, "53"))
		return err == nil && len(reply.Answer) > 0
	}
	return !answers(dns.MinMsgSize) && answers(0)
}

// lookUpPrivate resolves a name of the agent as the machine's programs do.
func (m *Machine) lookUpPrivate(ctx context.Context, domain string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	name := privateName(domain)
	if out, _ := m.Run(ctx, "getent", "hosts", name+"."); !strings.HasPrefix(out, privateAddress+" ") {
		return fmt.Errorf(`this machine's programs cannot resolve names under %s ("getent hosts %s" finds nothing), `+
			`which may be due to the line "hosts" in /etc/nsswitch.conf, or to a fault in "journalctl -u consul -u consul-resolver"`, domain, name)
	}
	return nil
}

// verify returns an error if the outside name resolves worse than before, or if the names under domain do not resolve. An empty
// domain is not looked up.
func (m *Machine) verify(ctx context.Context, domain string, before outcomes) (err error) {
	for deadline := time.Now().Add(lookupTimeout); ; {
		if err = nil; domain != "" {
			err = m.lookUpPrivate(ctx, domain)
		}
		if err == nil && before.now > failed {
			switch after := m.lookUpOutside(ctx); {
			case after.now < before.now:
				err = fmt.Errorf("the outside name %s no longer resolves: give the machine a name server that works without the agent", outsideName)
			case after.withoutAgent < before.withoutAgent:
				err = fmt.Errorf("the outside name %s would fail while the agent is stopped: remove the dead servers from %s", outsideName, resolvConf)
			}
		}
		if err == nil || time.Now().After(deadline) || !sleep.For(ctx, pollEvery) {
			return err
		}
	}
}
