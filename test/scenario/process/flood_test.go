package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// unknownNames are forms of names that do not exist. The agent resolves each in a
// different way.
var unknownNames = []string{"%s.service.consul.", "%s.web.service.consul.", "_%s._tcp.service.consul.",
	"%s.node.consul.", "%s.query.consul.", "%s.service.dc9.consul.", "%s.addr.consul.", "%s.consul."}

// floodCounts counts the queries of a flood and their replies.
type floodCounts struct{ sent, replies, refused atomic.Uint64 }

// sendUnknownNames sends queries for random names that do not exist, rate of them a
// second, until ctx ends.
func sendUnknownNames(ctx context.Context, t *testing.T, to string, rate int, counts *floodCounts) {
	d := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.IPv4(127, 200, 0, 1)}}
	c, err := d.DialContext(ctx, "udp", to)
	if err != nil {
		t.Error(err)
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for b := make([]byte, 4096); ; {
			n, err := c.Read(b)
			if err != nil {
				return
			}
			counts.replies.Add(1)
			if n > 3 && b[3]&0xF == dns.RcodeRefused {
				counts.refused.Add(1)
			}
		}
	})
	defer wg.Wait()
	defer func() { _ = c.Close() }() // ends the goroutine that reads
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	began := time.Now()
	for n := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for ; n < int(time.Since(began).Seconds()*float64(rate)) && ctx.Err() == nil; n++ {
			m := new(dns.Msg)
			m.SetQuestion(fmt.Sprintf(unknownNames[n%len(unknownNames)], fmt.Sprintf("%x", rand.Uint64())),
				[]uint16{dns.TypeA, dns.TypeSRV}[n/len(unknownNames)%2])
			b, err := m.Pack()
			if err != nil {
				t.Error(err)
				return
			}
			if _, err := c.Write(b); err == nil {
				counts.sent.Add(1)
			}
		}
	}
}

// TestNameFlood sends an agent process 50,000 queries a second for names that do not
// exist. Its memory must not grow, and it must answer names that exist, whether the
// rate limits apply to the client or not.
func TestNameFlood(t *testing.T) {
	harness.Long(t, "a flood in real time")
	length := 3 * time.Second
	if *hostileFull {
		length = time.Minute
	}
	bin := harness.Binary(t)
	for name, exempt := range map[string]string{"exempt": "127.0.0.0/8", "limited": "192.0.2.0/24"} {
		t.Run(name, func(t *testing.T) {
			p := lab.Spawn(t, bin, harness.Loopback(t), t.TempDir(), fmt.Sprintf(`-hcl=log_level = "WARN" dns_config { limit_exempt = [%q] }`, exempt))
			harness.Await(t, "a leader", func() bool {
				_, err := p.Register("web")
				return err == nil
			})
			at := p.Addr + ":8600"
			known := func() bool {
				m := new(dns.Msg)
				m.SetQuestion("web.service.consul.", dns.TypeSRV)
				r, _, err := (&dns.Client{Timeout: 2 * time.Second}).Exchange(m, at)
				return err == nil && len(r.Answer) == 1
			}
			flood := func(length time.Duration, counts *floodCounts) (answered, missed uint64) {
				ctx, stop := context.WithTimeout(t.Context(), length)
				defer stop()
				var wg sync.WaitGroup
				wg.Go(func() { sendUnknownNames(ctx, t, at, 50_000, counts) })
				for ctx.Err() == nil {
					// A busy machine can lose a datagram, so this retries as a resolver
					// does.
					found := false
					for try := 0; try < 3 && !found; try++ {
						found = known()
					}
					if found {
						answered++
					} else {
						missed++
					}
				}
				wg.Wait()
				return answered, missed
			}
			// The first 30,000 names grow the stacks and buffers of the agent's bounded set of
			// workers, by 40 MB. A busy machine needs longer for that, so this counts replies.
			var first, counts floodCounts
			harness.Await(t, "replies to the first 50,000 names", func() bool {
				flood(length/3, &first)
				return first.replies.Load() >= 50_000
			})
			before := lab.RSS(t, p.Cmd.Process.Pid)
			answered, missed := flood(length, &counts)
			sent, refused := counts.sent.Load(), counts.refused.Load()
			after := lab.RSS(t, p.Cmd.Process.Pid)
			t.Logf("%.0f names a second, %d of %d refused; %d known names answered; RSS %d MB, then %d MB",
				float64(sent)/length.Seconds(), refused, sent, answered, before>>10, after>>10)
			if missed > 0 || answered == 0 {
				t.Errorf("%d known names were answered, %d were not", answered, missed)
			}
			if grown := after - before; grown > 20<<10 {
				t.Errorf("RSS has grown by %d MB", grown>>10)
			}
			if (refused > 0) != (name == "limited") {
				t.Errorf("%d were refused", refused)
			}
		})
	}
}
