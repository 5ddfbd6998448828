package fastpath_test

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/fastpath"
)

func packed(t testing.TB, name string, change func(*dns.Msg)) []byte {
	t.Helper()
	m := new(dns.Msg)
	m.SetQuestion(name, dns.TypeA)
	if change != nil {
		change(m)
	}
	b, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// options returns a change that adds an OPT record with the given options.
func options(list ...dns.EDNS0) func(*dns.Msg) {
	return func(m *dns.Msg) { m.SetEdns0(1232, false).IsEdns0().Option = list }
}

// subnet returns a client subnet option with any content.
func subnet(content ...byte) dns.EDNS0 { return &dns.EDNS0_LOCAL{Code: dns.EDNS0SUBNET, Data: content} }

// subnetOf returns the client subnet of a message, and its scope.
func subnetOf(m *dns.Msg) (p netip.Prefix, scope uint8) {
	if m.IsEdns0() == nil {
		return p, 0
	}
	for _, o := range m.IsEdns0().Option {
		if e, is := o.(*dns.EDNS0_SUBNET); is {
			addr, _ := netip.AddrFromSlice(e.Address)
			if e.Family != 2 {
				addr = addr.Unmap()
			}
			return netip.PrefixFrom(addr, int(e.SourceNetmask)), e.SourceScope
		}
	}
	return p, 0
}

func TestParse(t *testing.T) {
	cookie := &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0102030405060708"}
	tests := []struct {
		what   string
		name   string
		change func(*dns.Msg)
		ok     bool
	}{
		{"plain", "web.service.consul.", nil, true},
		{"upper case", "Web.service.CONSUL.", nil, true},
		{"EDNS", "web.service.consul.", func(m *dns.Msg) { m.SetEdns0(1232, true) }, true},
		{"the root", ".", nil, false},
		{"another byte", "w\\@b.service.consul.", nil, false},
		{"class CH", "web.consul.", func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS }, false},
		{"two questions", "web.consul.", func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) }, false},
		{"a reply", "web.consul.", func(m *dns.Msg) { m.Response = true }, false},
		{"another opcode", "web.consul.", func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify }, false},
		{"an EDNS version", "web.consul.", func(m *dns.Msg) { m.SetEdns0(1232, false); m.IsEdns0().SetVersion(1) }, false},
		{"an option", "web.consul.", func(m *dns.Msg) {
			m.SetEdns0(1232, false)
			m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_NSID{Code: dns.EDNS0NSID}}
		}, false},
		{"a subnet", "web.consul.", options(subnet(0, 1, 24, 0, 10, 1, 2)), true},
		{"a subnet of IPv6 and a cookie", "web.consul.", options(subnet(0, 2, 17, 0, 0x20, 1, 0x80), cookie), true},
		{"a cookie and an empty subnet", "web.consul.", options(cookie, subnet(0, 0, 0, 0)), true},
		{"two cookies", "web.consul.", options(cookie, cookie), false},
		{"two subnets", "web.consul.", options(subnet(0, 1, 8, 0, 10), subnet(0, 1, 8, 0, 11)), false},
		{"bits beyond the prefix", "web.consul.", options(subnet(0, 1, 23, 0, 10, 1, 3)), false},
		{"bytes beyond the prefix", "web.consul.", options(subnet(0, 1, 8, 0, 10, 0)), false},
		{"a prefix that is too long", "web.consul.", options(subnet(0, 1, 33, 0, 10, 0, 0, 0, 0)), false},
		{"a scope", "web.consul.", options(subnet(0, 1, 8, 8, 10)), false},
		{"another family", "web.consul.", options(subnet(0, 3, 0, 0)), false},
		{"a short subnet", "web.consul.", options(subnet(0, 1, 0)), false},
	}
	for _, tt := range tests {
		var q fastpath.Query
		b := packed(t, tt.name, tt.change)
		if got := fastpath.Parse(b, &q); got != tt.ok {
			t.Errorf("%s: Parse = %v, want %v", tt.what, got, tt.ok)
			continue
		}
		if tt.ok && q.End > len(b) {
			t.Errorf("%s: the question ends at %d of %d", tt.what, q.End, len(b))
		}
		for n := range b {
			if fastpath.Parse(b[:n], &q) {
				t.Errorf("%s: read %d of %d bytes", tt.what, n, len(b))
			}
		}
		if fastpath.Parse(append(b, 0), &q) {
			t.Errorf("%s: something follows, and was taken", tt.what)
		}
	}
}

// FuzzParse checks that the DNS library accepts what Parse accepts, with the same
// result.
func FuzzParse(f *testing.F) {
	f.Add(packed(f, "web.service.consul.", nil))
	f.Add(packed(f, "Web.service.consul.", func(m *dns.Msg) { m.SetEdns0(1232, true) }))
	f.Add(packed(f, "web.service.consul.", options(subnet(0, 1, 23, 0, 10, 1, 2))))
	f.Add(packed(f, "web.service.consul.",
		options(&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0102030405060708"}, subnet(0, 2, 32, 0, 0x20, 1, 0xd, 0xb8))))
	negative, err := fastpath.NewNegative(fastpath.Zone{
		Domains: []string{"consul."}, Services: []string{"service", "service.dc1"}, Nodes: []string{"node"},
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, msg []byte) {
		var q fastpath.Query
		if !fastpath.Parse(msg, &q) {
			return
		}
		var m dns.Msg
		if err := m.Unpack(msg); err != nil || len(m.Question) != 1 || m.Question[0].Qtype != q.Type || m.Question[0].Qclass != dns.ClassINET {
			t.Fatalf("Unpack = %v, %v; want one question of class IN with the type that Parse found", err, &m)
		}
		if o := m.IsEdns0(); (o != nil) != q.EDNS || (o != nil && max(int(o.UDPSize()), 512) != q.Size) {
			t.Fatalf("Parse = %+v, want the EDNS presence and size of %v", q, &m)
		}
		if got := binary.BigEndian.Uint16(q.Key[q.KeyLen-2:]); got != q.Type {
			t.Fatalf("the key says type %d", got)
		}
		asked, _ := subnetOf(&m)
		if q.Subnet() != asked {
			t.Fatalf("the subnet is %v, want %v", q.Subnet(), asked)
		}
		if _, _, ok := negative.Split(&q); !ok {
			return
		}
		r := &fastpath.Reply{Serial: 7, Stale: true, Scope: q.SubnetBits(), Room: fastpath.Room{Size: 512, Answers: 8}}
		out := make([]byte, 600)
		copy(out, msg)
		if n, ok := negative.Write(out, &q, r); ok {
			if err := m.Unpack(out[:n]); err != nil || m.Rcode != dns.RcodeNameError || len(m.Ns) != 1 {
				t.Fatalf("Unpack of the negative reply = %v, %v; want NXDOMAIN with one authority record", err, &m)
			}
			if echo, scope := subnetOf(&m); echo != asked || int(scope) != max(asked.Bits(), 0) {
				t.Fatalf("the reply has the subnet %v and the scope %d, want %v", echo, scope, asked)
			}
		}
	})
}

// TestOrderIsFair checks that every instance is first about equally often.
func TestOrderIsFair(t *testing.T) {
	const n, rounds = 5, 20000
	a := fastpath.Addresses{Flags: fastpath.FlagAA}
	for i := range n {
		a.Records = append(a.Records, []byte{0xC0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 0, 0, byte(i)})
	}
	answer, err := a.Pack()
	if err != nil {
		t.Fatal(err)
	}
	msg := packed(t, "web.service.consul.", nil)
	var q fastpath.Query
	if !fastpath.Parse(msg, &q) {
		t.Fatal("not read")
	}
	var first [n]int
	out := make([]byte, 512)
	r := &fastpath.Reply{Room: fastpath.Room{Size: 512, Answers: 3, Plain: true}, TC: true}
	for range rounds {
		copy(out, msg)
		length, cut, ok := answer.Write(out, &q, r)
		if !ok || !cut || out[2]&2 == 0 || out[7] != 3 {
			t.Fatalf("ok %v, cut %v: %x", ok, cut, out[:length])
		}
		seen := map[byte]bool{}
		for rr := out[q.End:length]; len(rr) > 0; rr = rr[16:] {
			seen[rr[15]] = true
		}
		if len(seen) != 3 {
			t.Fatalf("%d addresses", len(seen))
		}
		first[out[q.End+15]]++
	}
	for i, k := range first {
		if k < rounds/n*9/10 || k > rounds/n*11/10 { // seven standard deviations
			t.Errorf("address %d came first %d times of %d", i, k, rounds)
		}
	}
}

// TestNoRoom checks that a reply which does not fit is rejected and the query stays
// unchanged.
func TestNoRoom(t *testing.T) {
	s := fastpath.Static{Flags: fastpath.FlagAA, Answers: 1, Body: make([]byte, 100), Plain: 700, Size: 140, Serial: -1, Lower: true}
	answer, err := s.Pack()
	if err != nil {
		t.Fatal(err)
	}
	var q fastpath.Query
	msg := packed(t, "web.consul.", nil)
	fastpath.Parse(msg, &q)
	out := append(bytes.Clone(msg), make([]byte, 200)...)
	for _, room := range []fastpath.Room{{Size: 512, Answers: 1, Plain: true}, {Size: 139, Answers: 1}, {Size: 512}} {
		if _, _, ok := answer.Write(out, &q, &fastpath.Reply{Room: room}); ok || !bytes.Equal(out[:len(msg)], msg) {
			t.Errorf("%+v: written", room)
		}
	}
	if _, _, ok := answer.Write(out, &q, &fastpath.Reply{Room: fastpath.Room{Size: 140, Answers: 1}}); !ok {
		t.Error("not written where there is room")
	}
	fastpath.Parse(packed(t, "Web.consul.", nil), &q)
	if _, _, ok := answer.Write(out, &q, &fastpath.Reply{Room: fastpath.Room{Size: 512, Answers: 1}}); ok {
		t.Error("written for a name in upper case")
	}
}
