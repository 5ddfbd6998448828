package recurse

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// scoped returns a server that repeats the client subnet with a scope.
func scoped(scope uint8) server {
	return func(_ string, q *dns.Msg) []*dns.Msg {
		m := replyTo(q, dns.RcodeSuccess, anA)
		if asked := SubnetOf(q.IsEdns0()); asked != nil {
			echo := *asked
			echo.SourceScope = scope
			m.IsEdns0().Option = []dns.EDNS0{&echo}
		}
		return []*dns.Msg{m}
	}
}

// inSubnet gives q a client subnet, unless it is "".
func inSubnet(subnet string, q Query) Query {
	if subnet != "" {
		q.Subnet = optionOf(netip.MustParsePrefix(subnet))
	}
	return q
}

func TestSubnetThatUpstreamsGet(t *testing.T) {
	const none = "invalid Prefix"
	for subnet, want := range map[string]string{
		"10.1.2.3/32": none, "192.168.0.0/16": none, "100.64.1.0/24": none, "127.0.0.1/32": none, "169.254.1.1/32": none,
		"fd00::1/128": none, "fe80::/64": none, "::ffff:10.1.2.3/128": none,
		"198.51.100.7/32": "198.51.100.0/24", "198.51.0.0/16": "198.51.0.0/16", "2001:db8:1:2ff::1/128": "2001:db8:1:200::/56",
		"0.0.0.0/0": "0.0.0.0/0",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{one: scoped(28), two: scoped(28)}}
			r := newRecursor(t, w, nil, one)
			q := inSubnet(subnet, query("x.example.com.", dns.TypeA))
			echo := SubnetOf(r.Ask(t.Context(), q).OPT)
			sent := prefixOf(SubnetOf(w.last().IsEdns0()))
			if sent.String() != want || (echo == nil) != (want == none) || (echo != nil && prefixOf(echo).String() != subnet) {
				t.Errorf("%s: the recursor got %s, want %s; the client got %v", subnet, sent, want, echo)
			}
			q.Route = Route{Zone: "example.com.", Servers: addresses(two), ID: 1}
			r.Ask(t.Context(), q)
			if got := prefixOf(SubnetOf(w.last().IsEdns0())); got.String() != subnet {
				t.Errorf("%s: the zone's server got %s, want all of it", subnet, got)
			}
		})
	}
}

func TestAnswersAreSharedByScope(t *testing.T) {
	const a, b, neighbour, hidden = "198.51.100.7/32", "203.0.113.0/24", "198.51.100.8/32", "0.0.0.0/0"
	for _, c := range []struct {
		name         string
		upstream     server
		first, other string
		shared, fast bool
	}{
		{"scope 0", scoped(0), a, b, true, true},
		{"scope 0, no subnet", scoped(0), a, "", true, true},
		{"no option in the reply", says(0, anA), a, b, true, true},
		{"private networks", scoped(24), "10.1.2.3/32", "10.9.9.9/32", true, true},
		{"tailored, same network", scoped(24), a, neighbour, true, false},
		{"tailored", scoped(24), a, b, false, false},
		{"tailored, no subnet", scoped(24), a, "", false, false},
		{"tailored to the agent", scoped(0), "", b, false, false},
		{"asked without an address", scoped(0), hidden, b, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecursor(t, &network{servers: map[string]server{one: c.upstream}}, nil, one)
			q := query("x.example.com.", dns.TypeA)
			first := r.Ask(t.Context(), inSubnet(c.first, q))
			first.Approve(1)
			q = inSubnet(c.other, q)
			key := Key{Name: []byte("\x01x\x07example\x03com\x00"), Type: dns.TypeA, Class: dns.ClassINET, Subnet: prefixOf(q.Subnet)}
			_, fast := r.Approved(&key, 1, time.Now())
			got := r.Ask(t.Context(), q)
			if shared := got.Cache.State == CacheHit; shared != c.shared || fast != c.fast {
				t.Errorf("%s: shared %t and on the fast path %t, want %t and %t", c.name, shared, fast, c.shared, c.fast)
			}
			if echo := SubnetOf(got.OPT); echo != nil && prefixOf(echo) != key.Subnet {
				t.Errorf("%s: the reply has another client's subnet %s", c.name, echo)
			}
		})
	}
}

func TestReplyForOtherSubnetIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := func(network string, q *dns.Msg) []*dns.Msg {
			replies := scoped(0)(network, q)
			SubnetOf(replies[0].IsEdns0()).Address = []byte{203, 0, 113, 0}
			return replies
		}
		r := newRecursor(t, &network{servers: map[string]server{one: other}}, nil, one)
		if a := r.Ask(t.Context(), inSubnet("198.51.100.0/24", query("x.example.com.", dns.TypeA))); a.Err == nil {
			t.Errorf("got %q, want an error", texts(a))
		}
	})
}
