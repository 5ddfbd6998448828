package recurse

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/upstream"
)

func TestValidate(t *testing.T) {
	u := addresses(one)[0]
	for want, change := range map[string]func(*Config){
		"listed twice":     func(c *Config) { c.Upstreams = []upstream.Address{u, u} },
		"every address":    func(c *Config) { c.Upstreams = []upstream.Address{upstream.At(netip.MustParseAddrPort("0.0.0.0:53"))} },
		"recursor_timeout": func(c *Config) { c.Timeout = 0 },
		"recursion_allow":  func(c *Config) { c.Allow = []netip.Prefix{{}} },
		"recursor_max_queries_per_zone cannot be 0": func(c *Config) { c.Shares.PerZone = 0 },
		"recursor_ca_file: open":                    func(c *Config) { c.CAFile = "missing.pem" },
		"has no certificate":                        func(c *Config) { c.CAFile = "doc.go" },
		"Limits":                                    func(c *Config) { c.Limits.Waiting = 0 },
	} {
		c := DefaultConfig()
		c.Upstreams = []upstream.Address{u}
		if err := c.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&c)
		if err := c.Validate(); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
	if _, err := New(DefaultConfig(), Deps{}); !errors.Is(err, fault.Invalid) {
		t.Errorf("without a logger: %v", err)
	}
}

func TestCheckLoop(t *testing.T) {
	own := func(a netip.Addr) bool { return a == netip.MustParseAddr("10.0.0.5") }
	for _, tt := range []struct {
		upstream, listening string
		same                bool
	}{
		{"127.0.0.1:8600", "127.0.0.1:8600", true}, {"127.0.0.1:8600", "127.0.0.1:53", false}, {"127.0.0.2:8600", "127.0.0.1:8600", false},
		{"127.0.0.9:8600", "0.0.0.0:8600", true}, {"10.0.0.5:8600", "0.0.0.0:8600", true}, {"10.0.0.6:8600", "0.0.0.0:8600", false},
		{"[::1]:8600", "[::]:8600", true}, {"10.0.0.5:8600", "[::]:8600", true}, {"10.0.0.5:8600", "[::ffff:10.0.0.5]:8600", true},
	} {
		c := Config{Upstreams: addresses(tt.upstream)}
		err := c.CheckLoop([]netip.AddrPort{netip.MustParseAddrPort(tt.listening)}, own)
		if (err != nil) != tt.same || (err != nil && !errors.Is(err, fault.Invalid)) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestServes(t *testing.T) {
	w := &network{}
	r := newRecursor(t, w, nil, one)
	for a, want := range map[string]bool{
		"127.0.0.1": true, "::1": true, "10.9.8.7": true, "172.31.0.1": true, "172.32.0.1": false, "192.168.1.1": true, "192.169.1.1": false,
		"100.64.0.1": true, "100.128.0.1": false, "169.254.1.1": true, "fd12::1": true, "fe80::1%eth0": true, "2001:db8::1": false,
		"8.8.8.8": false, "::ffff:10.0.0.1": true, "::ffff:8.8.8.8": false,
	} {
		if got := r.Serves(netip.MustParseAddr(a)); got != want {
			t.Errorf("Serves(%s) = %v, want %v", a, got, want)
		}
	}
	if r.Serves(netip.Addr{}) {
		t.Error("an invalid address is served")
	}
	off := newRecursor(t, w, nil)
	if off.On() || off.Serves(netip.MustParseAddr("127.0.0.1")) {
		t.Error("serves clients without upstreams")
	}
}

func TestAllowsThisMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, neighbour := netip.MustParseAddr(ownAddr), netip.MustParseAddr("203.0.113.8")
		r := newRecursor(t, &network{}, nil, one)
		if !r.Allows(own) || r.Allows(neighbour) {
			t.Errorf("own address %v, a neighbour's %v", r.Allows(own), r.Allows(neighbour))
		}
		reads := 0
		r.local.list = func() ([]net.Addr, error) {
			reads++
			return []net.Addr{&net.IPNet{IP: neighbour.AsSlice(), Mask: net.CIDRMask(24, 32)}}, nil
		}
		if n := testing.AllocsPerRun(100, func() { r.Allows(own); r.Allows(neighbour) }); n != 0 || reads != 0 {
			t.Errorf("%v allocations, %d reads of the interfaces", n, reads)
		}
		time.Sleep(localFor)
		if r.Allows(own) || !r.Allows(neighbour) {
			t.Error("the change of the address was not noticed")
		}
		if newRecursor(t, &network{}, func(c *Config) { c.AllowLocal = false }, one).Allows(own) {
			t.Error("allowed without AllowLocal")
		}
	})
}

func TestStrangersAreLoggedOnce(t *testing.T) {
	w := &network{}
	r := newRecursor(t, w, nil, one)
	for i := range 2000 {
		r.ReportStranger(netip.AddrFrom4([4]byte{198, 51, byte(i / 2 >> 8), byte(i / 2)}))
	}
	if first, all := w.warnings("recursion_allow", "198.51.0.0"), w.warnings(); first != 1 || all != logx.MaxThrottled {
		t.Errorf("%d lines about the first client, %d in all", first, all)
	}
}
