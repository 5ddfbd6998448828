package dnsserver

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

func TestServerRunsWithoutAnExtraMachinePort(t *testing.T) {
	other, err := net.ListenPacket("udp", "127.0.53.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	taken := netip.MustParseAddrPort(other.LocalAddr().String())
	with := func(extra bool) func(*Config) {
		return func(c *Config) { c.Addrs, c.MachinePort = append(c.Addrs, taken.String()), MachinePort{taken, extra} }
	}
	s, addr := opened(t, webSource(1), with(true))
	if _, err := dns.Exchange(question("web.service.consul.", dns.TypeA), addr); err != nil || len(s.Addrs()) != 1 {
		t.Errorf("the server listens at %v, and a query returned %v; want an answer at one address", s.Addrs(), err)
	}
	if err := s.MachinePortError(); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("MachinePortError returned %v, want EADDRINUSE", err)
	}
	s = newServer(t, webSource(1), with(false))
	defer s.Close()
	if err := s.Open(t.Context()); err == nil {
		t.Error("Open succeeded without a port that the operator has configured")
	}
}

const (
	// webSource has the first two addresses, and the upstream has the first.
	bothPTR, catalogPTR, unknownPTR = "0.0.0.10.in-addr.arpa.", "1.0.0.10.in-addr.arpa.", "9.0.0.10.in-addr.arpa."

	companyFirst, ownFirst, ownSecond = "NOERROR 0=pc.corp.test.", "NOERROR 0=node-aa.node.dc1.consul.", "NOERROR 1=node-ba.node.dc1.consul."
)

func TestRecursorsComeFirstForReverseNames(t *testing.T) {
	working := recursors(startUpstream(t, bothPTR+" 30 IN PTR pc.corp.test.").addr)
	dead := recursors(netip.MustParseAddrPort("127.0.53.3:9"))
	exception := map[string][]string{"10.in-addr.arpa": {dnszone.Recursors}}
	type answers struct{ both, catalog, unknown string }
	catalogFirst, recursorsFirst := answers{ownFirst, ownSecond, "NXDOMAIN"}, answers{companyFirst, ownSecond, "NXDOMAIN"}
	catalogAlone := answers{ownFirst, ownSecond, "SERVFAIL"}
	for name, tt := range map[string]struct {
		change           func(*Config)
		ownPort, machine answers
	}{
		"no zone":         {func(c *Config) { c.Recursion.Upstreams = working }, catalogFirst, recursorsFirst},
		"dead recursors":  {func(c *Config) { c.Recursion.Upstreams = dead }, catalogAlone, catalogAlone},
		"no recursors":    {func(*Config) {}, catalogFirst, answers{ownFirst, ownSecond, "REFUSED"}}, // programs then ask the next server
		"forwarded":       {func(c *Config) { c.Recursion.Upstreams, c.ForwardZones = working, exception }, recursorsFirst, recursorsFirst},
		"forwarded, dead": {func(c *Config) { c.Recursion.Upstreams, c.ForwardZones = dead, exception }, catalogAlone, catalogAlone},
	} {
		s, _ := opened(t, webSource(2), func(c *Config) {
			c.MachinePort.Addr = netip.MustParseAddrPort("127.0.53.2:0")
			c.Addrs = append(c.Addrs, c.MachinePort.Addr.String())
			tt.change(c)
		})
		// Each round finds the answers that the rounds before it have packed.
		for _, network := range []string{"udp", "tcp", "udp"} {
			for i, want := range []answers{tt.ownPort, tt.machine} {
				ask := func(owner string) string {
					r, _, err := (&dns.Client{Net: network}).Exchange(question(owner, dns.TypePTR), s.Addrs()[i].String())
					if err != nil {
						t.Fatal(err)
					}
					r.Ns = nil
					return brief(r)
				}
				if got := (answers{ask(bothPTR), ask(catalogPTR), ask(unknownPTR)}); got != want {
					t.Errorf("%s: port %d answers %q over %s, want %q", name, i, got, network, want)
				}
			}
		}
	}
}
