//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

// TestWANFar checks G18 on the path of a satellite link, from the first join on. The layouts are almost idle, so they run at once.
func TestWANFar(t *testing.T) {
	needPaths(t)
	stopwatches[root(t)] = newStopwatch() // the subtests then only read the map
	var running sync.WaitGroup
	for _, l := range layouts() {
		running.Go(func() { t.Run(string(l), func(t *testing.T) { testFar(t, l) }) })
	}
	if *former != "" {
		running.Go(func() { t.Run("former", farFormer) })
	}
	running.Wait()
}

func farPath() rig.Path { return rig.Path{RoundTrip: 700 * time.Millisecond, Loss: 0.02} }

// farFormer prints the figures of the former release for the same lookups.
func farFormer(t *testing.T) {
	e := newEnds(t, "far, former release", asSite, *former, farPath())
	e.startServers()
	e.furnish()
	e.startClient()
	end := e.startLookups()
	pause(e.ctx, 5*time.Minute)
	end()
}

func testFar(t *testing.T, l layout) {
	e := newEnds(t, "far", l, harness.Binary(t), farPath())
	began := time.Now()
	e.startServers()
	e.furnish()
	figures(t, e.title+": from the set-up to the first names", []time.Duration{time.Since(began)}, "lost=%d", len(e.losses()))
	e.startClient()
	e.insist("the full copies", func(ctx context.Context) error { return e.copied(ctx, e.endServers(), 2*endServices) })
	e.firstLookups(e.client(0))
	e.firstLookups(e.client(1))

	endLookups := e.startLookups()
	load := e.startLoad(e.endAgents())
	pause(e.ctx, 5*time.Minute)
	e.judgeLookups(endLookups())
	o, lost := load.end(), e.losses()
	figures(t, e.title+": forwarded writes", o.writes, "%v lost=%d", o, len(lost))
	if len(o.failed)*100 > len(o.writes) {
		t.Errorf("%d of %d forwarded writes failed, want at most 1 in 100:%s", len(o.failed), len(o.writes), firstLines(o.failed))
	}
	if o.stale >= 5 {
		t.Errorf("the stale answers are %s, want under 5 %%", o.staleAt)
	}
	if len(lost) > 0 {
		t.Errorf("a healthy datacenter was lost %d times:%s", len(lost), firstLines(lost))
	}
	e.drains()
	e.cuts()
}

// firstLookups asks a client agent for SRV records of the other end, which so far only its servers have.
func (e *ends) firstLookups(c *agent) {
	conn := harness.Good(c.host.DialContext(e.ctx, "udp", fmt.Sprintf("127.0.0.1:%d", dnsPort)))(e.t)
	defer conn.Close()
	var took []time.Duration
	var missed []string
	for i := 1; i < endServices; i++ {
		q := question(endName(e.opposite(c), i), uint16(i))
		q.Question[0].Qtype = dns.TypeSRV
		m, rtt, err := (&dns.Client{Timeout: answerTimeout}).ExchangeWithConn(q, &dns.Conn{Conn: conn})
		took = append(took, rtt)
		if err == nil && len(m.Answer) == 0 {
			err = errors.New(dns.RcodeToString[m.Rcode])
		}
		if err != nil {
			missed = append(missed, fmt.Sprintf("%s after %v: %v", q.Question[0].Name, rtt.Round(time.Millisecond), err))
		}
	}
	figures(e.t, e.title+": first SRV lookups at "+c.name, took, "unanswered=%d", len(missed))
	if len(missed) > 0 {
		e.t.Errorf("%s did not answer %d first lookups of names that its servers have:%s", c.name, len(missed), firstLines(missed))
	}
}

// drains waits at dc1 for the arrival of some drains.
func (e *ends) drains() {
	var took []time.Duration
	failed := 0
	for i := range rounds(3, endServices-1) {
		node, began := "host-"+strings.ReplaceAll(endAddr(0, i+1), ".", "-"), time.Now()
		harness.Must(e.t, e.client(0).place(e.ctx, "", endService(i+1), "10.8.9.1")) // the drain leaves an instance
		out, err := e.client(0).host.Run(e.ctx, e.binary, "drain", "-token="+*e.dcs[0].token.Load(), "-node="+node, "-for=1h", "-wait")
		took = append(took, time.Since(began))
		if err != nil {
			failed++
			e.t.Errorf("consul drain -wait: %v\n%s", err, out)
		}
	}
	figures(e.t, e.title+": drain -wait", took, "failed=%d", failed)
}

// cuts measures how long the names of the other end stay stale after the path has returned.
func (e *ends) cuts() {
	const limit = 15 * time.Second
	var took []time.Duration
	for i := range rounds(1, 4) {
		lasts := []time.Duration{8 * time.Second, 40 * time.Second}[i%2]
		e.across(e.net.Cut)
		pause(e.ctx, lasts)
		e.across(e.net.Heal)
		back := e.insist("the names after a cut", func(ctx context.Context) error { return e.current(ctx, e.endAgents()) })
		if back > limit {
			e.t.Errorf("the names were current %v after a cut of %v, want at most %v", back, lasts, limit)
		}
		took = append(took, back.Round(100*time.Millisecond))
		pause(e.ctx, 5*time.Second)
	}
	figures(e.t, e.title+": names current after cuts of 8 s and 40 s in turn", took, "%v", took)
}
