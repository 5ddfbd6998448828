//go:build interop

package resolver

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// partlySilent runs a recursor that answers all names but those with "silent" in them.
func partlySilent(t *testing.T) (addr string) {
	c, err := net.ListenPacket("udp", harness.Loopback(t)+":0")
	lab.Must(t, err)
	server := &dns.Server{PacketConn: c, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		name := q.Question[0].Name
		if strings.Contains(strings.ToLower(name), "silent") {
			return
		}
		r := new(dns.Msg).SetReply(q)
		r.RecursionAvailable = true
		r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 1)}}
		_ = w.WriteMsg(r) // a lost reply fails the test
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() }) // it ends with the socket
	t.Cleanup(func() { _ = c.Close(); serving.Wait() })
	return c.LocalAddr().String()
}

// floodRate is well above the 2,000 lookups a second that one silent domain can start, so its queue is full within seconds.
// At exactly that rate, the queue and its memory would grow for minutes before they reach their limit.
const floodRate = 3000

// flood sends floodRate queries a second from an address of its own until ctx is done.
func flood(ctx context.Context, t *testing.T, to, format string) (sent int) {
	c, err := (&net.Dialer{LocalAddr: &net.UDPAddr{IP: net.IPv4(127, 1, 3, 1)}}).DialContext(ctx, "udp", to)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer c.Close()
	began, tick := time.Now(), time.NewTicker(5*time.Millisecond)
	for ; ctx.Err() == nil; <-tick.C {
		for ; sent < int(floodRate*time.Since(began).Seconds()); sent++ {
			_ = (&dns.Conn{Conn: c}).WriteMsg(new(dns.Msg).SetQuestion(fmt.Sprintf(format, sent), dns.TypeA)) // the other client notices a dead agent
		}
	}
	return sent
}

// heapMiB returns the resident memory of an agent, without the pages of its binary.
func heapMiB(t *testing.T, a *harness.Agent) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.Cmd.Process.Pid))
	lab.Must(t, err)
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	lab.Must(t, err)
	return kib >> 10
}

// TestFloodOfSilentNames checks G13 for at least a minute, with one silent domain and with many.
func TestFloodOfSilentNames(t *testing.T) {
	const rounds, roundsPerSample = 1200, 100
	for _, format := range []string{"n%d.silent.test.", "www.silent%d.test."} {
		t.Run(format, func(t *testing.T) {
			agent := new(harness.Agent)
			agent.Start(t, "-dev", "-log-level=warn", "-recursor="+partlySilent(t))
			at := agent.Addr + ":8600"
			awaitAnswer(t, at, "consul.service.consul", dns.TypeA)

			ctx, stop := context.WithCancel(t.Context())
			var flooding sync.WaitGroup
			defer flooding.Wait()
			defer stop()
			flooding.Go(func() { t.Logf("%d silent names were asked for", flood(ctx, t, at, format)) })
			var memory []int
			tick := time.NewTicker(50 * time.Millisecond)
			for round := range rounds {
				<-tick.C
				for _, name := range []string{fmt.Sprintf("n%d.healthy.test", round), "consul.service.consul"} {
					if r, err := ask(ctx, at, name, dns.TypeA); err != nil || len(r.Answer) != 1 {
						t.Fatalf("%s in round %d: %v, %v", name, round, r, err)
					}
				}
				if (round+1)%roundsPerSample == 0 {
					memory = append(memory, heapMiB(t, agent))
				}
			}
			t.Logf("MiB after each %d rounds: %v", roundsPerSample, memory)
			if early, late := slices.Max(memory[:len(memory)/2]), slices.Max(memory[len(memory)/2:]); late > early+early/5 {
				t.Errorf("the agent has grown from %d MiB in the first half to %d MiB in the second", early, late)
			}
		})
	}
}
