//go:build !portable

package dnsserver

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/internal/fdstore"
	"github.com/miekg/dns"
)

func TestEndpoints(t *testing.T) {
	for _, c := range []struct {
		addrs     string
		cpus, key int
		want      string
	}{
		{"127.0.0.1:53", 2, 0, "127.0.0.1:53*1 10.0.0.53:53*1 [fd00::53]:53*1"},
		{"127.0.0.1:53", 64, 0, "127.0.0.1:53*1 10.0.0.53:53*8 [fd00::53]:53*8"},
		{"0.0.0.0:53", 6, 0, "0.0.0.0:53*3"},
		{"0.0.0.0:53 [::1]:53", 1, 2, "0.0.0.0:53*2 [::1]:53*2 [fd00::53]:53*2"},
		{"10.0.0.53:53", 1, 0, "10.0.0.53:53*1 [fd00::53]:53*1"},
	} {
		cfg := Config{Addrs: strings.Fields(c.addrs), SharedAddresses: []string{"10.0.0.53", "fd00::53"}, UDPSockets: c.key}
		var got []string
		for _, e := range cfg.endpoints(c.cpus) {
			got = append(got, fmt.Sprint(e.addr, "*", e.udp))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %d CPUs: got %s, want %s", c.addrs, c.cpus, got, c.want)
		}
	}
}

func TestSharedAddressNeedNotExist(t *testing.T) {
	s, _ := opened(t, webSource(1), func(c *Config) { c.SharedAddresses = []string{"198.51.100.53"} })
	if all := s.Addrs(); all[len(all)-1].Addr().String() != "198.51.100.53" {
		t.Errorf("the server listens on %v", all)
	}
	for _, text := range []string{"10.0.0.53/32", "10.0.0.53:53", "0.0.0.0", "fe80::53", "dns"} {
		cfg := DefaultConfig()
		if cfg.SharedAddresses = []string{text}; cfg.Validate() == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestSeveralSockets(t *testing.T) {
	_, addr := opened(t, webSource(1), func(c *Config) { c.UDPSockets = 4 })
	for range 64 { // each query has another source port, so a socket without a reader would get some
		if _, err := dns.Exchange(question("web.service.consul.", dns.TypeA), addr); err != nil {
			t.Fatal(err)
		}
	}
	other, err := endpoint{}.options(true).ListenPacket(t.Context(), "udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, held := range []string{addr, other.LocalAddr().String()} {
		s := newServer(t, webSource(1), func(c *Config) { c.Addrs, c.UDPSockets = []string{held}, 4 })
		if err := errors.Join(s.Open(t.Context()), s.Close()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("got %v for a port that another holds", err)
		}
	}
}

func TestQueriesWaitInStoredSockets(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	manager, err := net.ListenPacket("unixgram", filepath.Join(t.TempDir(), "notify"))
	must(err)
	defer manager.Close()
	store, err := fdstore.New(manager.LocalAddr().String(), nil)
	must(err)
	defer store.Retain()
	open := func(addr string, messages ...string) *Server {
		s := newServer(t, webSource(1), func(c *Config) { c.Addrs = []string{addr} })
		s.deps.Sockets, s.deps.Loaded = store, func() bool { return true }
		must(s.Open(t.Context()))
		for _, want := range messages {
			got := make([]byte, 200)
			if _, _, err := manager.ReadFrom(got); err != nil || !bytes.HasPrefix(got, []byte(want)) {
				t.Fatalf("systemd got %q (%v), want %s", got, err, want)
			}
		}
		return s
	}
	first := open("127.0.53.1:0", "FDSTORE=1", "FDSTORE=1")
	addr := first.Addrs()[0].String()
	must(first.Close())
	for _, network := range []string{"udp", "tcp"} {
		c, err := dns.Dial(network, addr)
		must(err)
		must(c.WriteMsg(question("web.service.consul.", dns.TypeA)))
		next := open("127.0.53.1:0")
		_, err = c.ReadMsg()
		must(err, c.Close(), next.Close())
	}
	must(open("127.0.53.2:0", "FDSTOREREMOVE=1", "FDSTOREREMOVE=1", "FDSTORE=1", "FDSTORE=1").Close())
	if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v at the address that is no longer configured", err)
	}
}

func TestAlive(t *testing.T) {
	s, addr := opened(t, webSource(1), nil)
	if err := s.Alive(t.Context()); err != nil || !s.probe.worked.Load() || s.Stats().UDP+s.count.handled() != 0 {
		t.Fatalf("an idle server: %v, %+v", err, s.Stats())
	}
	for _, l := range s.listeners { // ends the readers, and leaves the sockets open
		_ = l.udp[0].SetReadDeadline(time.Now())
	}
	if s.Alive(t.Context()) == nil {
		t.Error("a server that reads nothing counts as alive")
	}
	if _, _, err := (&dns.Client{Net: "tcp"}).Exchange(question("web.service.consul.", dns.TypeA), addr); err != nil {
		t.Fatal(err)
	}
	if err := s.Alive(t.Context()); err != nil {
		t.Errorf("after an answered query: %v", err)
	}
}
