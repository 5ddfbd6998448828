//go:build interop

package address

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const pause = 5 * time.Millisecond

// ask sends n queries, to the IPv4 and the IPv6 address in turn. It returns the NSID of each answer, or "" for a lost query,
// and how long after the first query the last lost one was sent.
func (s *site) ask(n int) (agents []string, outage time.Duration) {
	agents, sent := make([]string, n), make([]time.Time, n)
	var wg sync.WaitGroup
	wg.Go(func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		space, err := os.Open("/proc/" + s.client.pid + "/ns/net")
		if err == nil {
			defer space.Close()
			err = unix.Setns(int(space.Fd()), unix.CLONE_NEWNET)
		}
		if err != nil {
			s.client.t.Error(err)
			return
		}
		tick := time.Tick(pause)
		for i := range n {
			sent[i] = <-tick
			if c, err := net.Dial("udp", net.JoinHostPort(s.shared[i%2], "53")); err == nil {
				wg.Go(func() { agents[i] = exchange(c) })
			}
		}
	})
	wg.Wait()
	for i, name := range agents {
		if name == "" {
			outage = sent[i].Sub(sent[0]) + pause
		}
	}
	return agents, outage
}

func exchange(c net.Conn) (nsid string) {
	defer c.Close()
	m := new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeA).SetEdns0(1232, false)
	m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_NSID{Code: dns.EDNS0NSID}}
	r, _, err := (&dns.Client{Timeout: 2 * time.Second}).ExchangeWithConn(m, &dns.Conn{Conn: c})
	if err != nil || len(r.Answer) == 0 {
		return ""
	}
	for _, o := range r.IsEdns0().Option {
		if id, ok := o.(*dns.EDNS0_NSID); ok {
			name, _ := hex.DecodeString(id.Nsid)
			return string(name)
		}
	}
	return ""
}

// settle waits until both agents are ready, and returns the one that gets the IPv4 queries.
func (s *site) settle(t *testing.T) (active *host) {
	for _, h := range s.agents {
		h.await("ready", 100)
	}
	harness.Eventually(t, "a second without a change of the routes", func(context.Context) error {
		agents, outage := s.ask(200)
		if active = s.agents[agents[0]]; outage > 0 || agents[0] != agents[198] {
			return fmt.Errorf("the answers came from %q", agents[190:])
		}
		return nil
	})
	routes := active.sh("for to in 10.0.0.52 10.0.1.1 10.53.0.52 fd00::52 fd53::52; do ip route get $to; done")
	if strings.Contains(routes, s.shared[0]) || strings.Contains(routes, s.shared[1]) {
		t.Errorf("outgoing traffic uses a shared address:\n%s", routes)
	}
	return active
}

func TestBIRD(t *testing.T)       { testEvents(t, false) }
func TestKeepalived(t *testing.T) { testEvents(t, true) }

func testEvents(t *testing.T, vrrp bool) {
	t.Parallel()
	s := newSite(t, vrrp)
	signal := func(sig syscall.Signal) func(*host) {
		return func(h *host) { lab.Must(t, h.agent.Cmd.Process.Signal(sig)) }
	}
	// The port keeps its carrier, as when the cable is pulled behind a switch.
	port := func(setting string) func(*host) {
		return func(h *host) { s.router.sh("ip link set dev %s %s", h.name, setting) }
	}
	cut := func(verb string) func(*host) {
		return func(h *host) { h.sh("ip route %s blackhole 10.0.0.10", verb) }
	}
	for _, e := range []struct {
		name      string
		do, after func(*host)
		limit     time.Duration
		moves     bool
	}{
		{"planned stop", signal(syscall.SIGTERM), (*host).startAgent, 0, true},
		{"kill", signal(syscall.SIGKILL), (*host).startAgent, 3 * time.Second, true},
		{"freeze", signal(syscall.SIGSTOP), signal(syscall.SIGCONT), 3 * time.Second, true},
		{"pulled cable", port("nomaster"), port("master net0"), 3 * time.Second, true},
		{"one agent is stale", cut("add"), cut("del"), 0, true},
		{"the unit crashes", func(h *host) { kill(h.unit) }, (*host).startUnit, 0, false},
		{"the unit stops", func(h *host) { lab.Must(t, h.unit.Process.Signal(syscall.SIGTERM)) }, (*host).startUnit, 0, true},
		{"all servers are lost", func(*host) { s.server.agent.Kill(t) }, func(h *host) { h.await("stale", 50) }, 0, false},
	} {
		h := s.settle(t)
		var agents []string
		var outage time.Duration
		var wg sync.WaitGroup
		wg.Go(func() { agents, outage = s.ask(1000) })
		e.do(h)
		wg.Wait()
		count := map[string]int{}
		for _, name := range agents {
			count[name]++
		}
		t.Logf("%s at %s: %d of %d queries lost, within %.2f s; answers: %v", e.name, h.name, count[""], len(agents), outage.Seconds(), count)
		if outage > e.limit {
			t.Errorf("%s: queries were lost for more than %v", e.name, e.limit)
		}
		if e.moves && (agents[998] == h.name || agents[999] == h.name) {
			t.Errorf("%s: %s still gets queries", e.name, h.name)
		}
		e.after(h)
	}
}
