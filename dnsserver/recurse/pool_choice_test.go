package recurse

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// givesUpOnDead is a resolver that needs 10 s to give up on the names that contain "dead".
func givesUpOnDead(network string, q *dns.Msg) []*dns.Msg {
	if strings.Contains(strings.ToLower(q.Question[0].Name), "dead") {
		time.Sleep(10 * time.Second)
		return says(dns.RcodeServerFailure)(network, q)
	}
	return slowly(10*time.Millisecond)(network, q)
}

// TestDeadDomainBlocksNoConnection tests G13 with servers that work on few queries of a connection at a time.
func TestDeadDomainBlocksNoConnection(t *testing.T) {
	for _, c := range []struct {
		name      string
		lanes     int
		dead      string
		perSecond int
		mostConns int32 // the connections that may be opened; BIND accepts 150 at a time
	}{
		{"one lane", 1, "n%d.dead.example.", 2, 30},
		{"one lane, flood", 1, "n%d.dead.example.", 100, 120},
		{"one lane, same registered domain", 1, "n%d.dead.example.com.", 40, 120},
		{"one lane, same parent", 1, "dead%d.good.example.com.", 2, 60},
		{"one lane, flood of domains", 1, "www.dead%d.example.", 100, 120},
		{"four lanes", 4, "n%d.dead.example.", 40, 120},
		{"23 lanes", 23, "n%d.dead.example.", 40, 120},
	} {
		t.Run(c.name, func(t *testing.T) {
			eachProtocol(t, givesUpOnDead, func(t *testing.T, s *secure, address string) {
				s.lanes = c.lanes
				r := s.recursor(t, address)
				resolve(t, r, "first.example.com.")
				var wg sync.WaitGroup
				var failed atomic.Int32
				const seconds = 5
				every := func(perSecond int, name, client string, check func(Answer, time.Duration)) {
					for i := range seconds * perSecond {
						wg.Go(func() {
							time.Sleep(time.Duration(i) * time.Second / time.Duration(perSecond))
							q, start := query(fmt.Sprintf(name, i), dns.TypeA), time.Now()
							q.Client = netip.MustParseAddr(client)
							a := r.Ask(t.Context(), q)
							check(a, since(start))
						})
					}
				}
				every(c.perSecond, c.dead, "10.1.0.1", func(Answer, time.Duration) {})
				every(9, "n%d.good.example.com.", "10.1.0.2", func(a Answer, took time.Duration) {
					if a.Err != nil || took > DefaultTimeout/3 {
						failed.Add(1)
					}
				})
				wg.Wait()
				reuses := !strings.HasSuffix(t.Name(), "http/1.1") // HTTP/1.1 ends a connection with each query that times out
				if failed.Load() > 0 || (reuses && s.conns.Load() > c.mostConns) {
					t.Errorf("%d of %d healthy names failed or were slow, with %d connections; want none, with at most %d",
						failed.Load(), seconds*9, s.conns.Load(), c.mostConns)
				}
				_ = r.Close()
				time.Sleep(20 * time.Second) // the server finishes its queries
			})
		})
	}
}

// TestDeadParentLeavesRoomInItsDomain sends a burst that opens more HTTP/1.1 connections than the registered domain's share.
func TestDeadParentLeavesRoomInItsDomain(t *testing.T) {
	eachProtocol(t, givesUpOnDead, func(t *testing.T, s *secure, address string) {
		s.lanes = 1
		r := s.recursor(t, address)
		resolve(t, r, "first.example.com.")
		var wg sync.WaitGroup
		for _, burst := range []int{40, 1} { // the second round finds the connections of the first timed out
			for i := range burst {
				q := query(fmt.Sprintf("n%d.dead.example.com.", i), dns.TypeA)
				q.Client = netip.MustParseAddr("10.1.0.1")
				wg.Go(func() { r.Ask(t.Context(), q) })
				time.Sleep(time.Millisecond)
			}
			time.Sleep(2 * leastOverdue)
			start := time.Now()
			resolve(t, r, "www.good.example.com.")
			if took := since(start); took >= leastOverdue {
				t.Errorf("after %d dead names, a healthy name took %v; want less than %v", burst, took, leastOverdue)
			}
			wg.Wait()
		}
		_ = r.Close()
		time.Sleep(20 * time.Second) // the server finishes its queries
	})
}

// TestHealthySiblingsOfDeadNames sends two dead names a second, for longer than serverPatience.
func TestHealthySiblingsOfDeadNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSecure(t, "dot", givesUpOnDead)
		s.lanes = 1
		r := s.recursor(t, "tls://"+secureIP)
		var wg sync.WaitGroup
		for i := range 60 {
			wg.Go(func() { r.Ask(t.Context(), query(fmt.Sprintf("dead%d.corp.net.", i), dns.TypeA)) })
			time.Sleep(250 * time.Millisecond)
			wg.Go(func() { resolve(t, r, fmt.Sprintf("good%d.corp.net.", i)) })
			time.Sleep(250 * time.Millisecond)
		}
		wg.Wait()
		_ = r.Close()
		time.Sleep(20 * time.Second) // the server finishes its queries
	})
}

// TestMixedClientLeavesServerToOthers tests that a client with both dead and healthy names cannot fill a server that works on 150
// queries in all, and on one of each connection, as dnsdist does in front of BIND.
func TestMixedClientLeavesServerToOthers(t *testing.T) {
	for _, pattern := range []string{"www.%s%d.com.", "%s%d.corp.net."} {
		synctest.Test(t, func(t *testing.T) {
			places := make(chan struct{}, 150)
			s := startSecure(t, "dot", func(network string, q *dns.Msg) []*dns.Msg {
				places <- struct{}{}
				defer func() { <-places }()
				return givesUpOnDead(network, q)
			})
			s.lanes = 1
			r := s.recursor(t, "tls://"+secureIP)
			var wg sync.WaitGroup
			for i := range 240 {
				for _, label := range []string{"dead", "good"} {
					q := query(fmt.Sprintf(pattern, label, i), dns.TypeA)
					q.Client = netip.MustParseAddr("10.1.0.1")
					wg.Go(func() { r.Ask(t.Context(), q) })
					time.Sleep(25 * time.Millisecond)
				}
				if i%4 == 0 {
					wg.Go(func() { resolve(t, r, fmt.Sprintf("www.other%d.org.", i)) })
				}
			}
			wg.Wait()
			_ = r.Close()
			time.Sleep(time.Minute) // the server finishes its queries
		})
	}
}

// TestAllIdleConnectionsAreStranded tests that the retry after silence does not take another connection that a firewall has dropped.
func TestAllIdleConnectionsAreStranded(t *testing.T) {
	eachProtocol(t, slowly(600*time.Millisecond), func(t *testing.T, s *secure, address string) {
		r := s.recursor(t, address)
		var wg sync.WaitGroup
		wg.Go(func() { resolve(t, r, "a.example.com.") })
		time.Sleep(400 * time.Millisecond)
		resolve(t, r, "b.example.net.")
		wg.Wait()
		synctest.Wait()
		if s.open.Load() != 2 {
			t.Fatalf("%d connections are open, want 2", s.open.Load())
		}
		time.Sleep(time.Second)
		s.net.Strand(agentIP, secureIP)
		resolve(t, r, "c.example.org.")
	})
}
