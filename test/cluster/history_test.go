//go:build linux

package cluster

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/rig"
)

const (
	// callers is the number of concurrent callers on the catalog. Half of them use
	// client agents.
	callers = 4
	// callLimit is the timeout of one operation. It is short, so that calls during an
	// outage end with an unknown outcome.
	callLimit = 2 * time.Second
	// keysAtOnce is the number of keys in use at a time. After keyLife the callers move
	// to new keys, so that no key collects so many unknown writes that its history
	// cannot be checked.
	keysAtOnce = 10
	keyLife    = 15 * time.Second
	// checkLimit is the checker's time limit for one key.
	checkLimit = time.Minute
)

// TestTorture checks the consistency of the catalog, keys, locks, transactions and
// sessions while random faults are injected. The results of all callers must be
// linearizable, also for reads without ?consistent, and no lock may have two holders.
func TestTorture(t *testing.T) {
	need(t)
	for _, servers := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d servers", servers), func(t *testing.T) {
			l := started(t, shape{servers: servers, clients: 2, diskMB: 256})
			l.backends()
			h := rig.NewHistory()
			ctx, stop := context.WithCancel(l.ctx)
			var work sync.WaitGroup
			keys := newLocks(l, h)
			keys.run(ctx, &work)
			for i := range callers {
				c := &caller{lab: l, history: h, id: i + 1, rand: rand.New(rand.NewPCG(l.rand.Uint64(), uint64(i)))}
				work.Go(func() { c.run(ctx) })
			}
			probe := l.clients[0].probeDNS(faultInterval, webName, webAddrs...)
			m := faultInjector{lab: l, h: h, done: map[string]int{}}
			for until := time.Now().Add(tortureSpan()); time.Now().Before(until); {
				m.once()
			}
			m.repair()
			l.settle()
			pause(l.ctx, 2*time.Second)
			stop()
			work.Wait()
			ops := h.Ops()
			counts := map[rig.Outcome]int{}
			services := map[string]bool{}
			for _, op := range ops {
				counts[op.Outcome]++
				services[op.Key] = true
			}
			for key := range services { // the final state belongs to the history too
				call := h.Begin(rig.Op{Client: callers + 1, Kind: rig.Read, Key: key})
				value, err := l.readKey(l.ctx, l.clients[0], key, "consistent")
				if err != nil {
					t.Errorf("the last read of %s: %v", key, err)
					call.Failed(rig.Unknown)
					continue
				}
				call.Read(value)
			}
			begin := time.Now()
			if err := rig.CheckLinearizable(h.Ops(), checkLimit); err != nil {
				t.Errorf("CheckLinearizable failed: %v\n%s", err, explain(h.Ops()))
			}
			figures(t, t.Name(), nil, "operations=%d ok=%d unknown=%d not-done=%d keys=%d checked-in=%v faults=%v",
				len(ops), counts[rig.OK], counts[rig.Unknown], counts[rig.Fail], len(services), time.Since(begin).Round(time.Millisecond), m.done)
			if counts[rig.OK] < 100 {
				t.Errorf("only %d operations succeeded", counts[rig.OK])
			}
			keys.judge()
			l.sameState()
			probe.end()
			if t.Failed() || *onlyFault != "" {
				t.Logf("faults:\n  %s", strings.Join(m.log, "\n  "))
			}
		})
	}
}

// tortureSpan returns how long TestTorture injects faults into each cluster size.
func tortureSpan() time.Duration {
	if *torture > 0 {
		return *torture
	}
	return span(30*time.Second, 10*time.Minute)
}

// caller reads and writes random keys of the catalog.
type caller struct {
	lab     *lab
	history *rig.History
	id      int
	rand    *rand.Rand
	n       int
}

func (c *caller) run(ctx context.Context) {
	for ctx.Err() == nil {
		at := c.lab.clients[c.id%len(c.lab.clients)]
		if c.id%2 == 0 {
			at = c.lab.servers[c.rand.IntN(len(c.lab.servers))]
		}
		key := fmt.Sprintf("r%d-%d", c.history.Now()/keyLife, c.rand.IntN(keysAtOnce))
		c.once(ctx, at, key)
		pause(ctx, time.Duration(c.rand.Int64N(int64(20*time.Millisecond))))
	}
}

func (c *caller) once(ctx context.Context, at *agent, key string) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	switch what := c.rand.IntN(10); {
	case what < 5:
		mode := ""
		if what < 2 {
			mode = "consistent"
		}
		call := c.history.Begin(rig.Op{Client: c.id, Kind: rig.Read, Key: key})
		value, err := c.lab.readKey(ctx, at, key, mode)
		if err != nil {
			call.Failed(rig.Unknown)
			return
		}
		call.Read(value)
	case what < 9:
		c.n++
		value := fmt.Sprintf("%d.%d", c.id, c.n)
		call := c.history.Begin(rig.Op{Client: c.id, Kind: rig.Write, Key: key, Value: value})
		call.Wrote(outcome(at.put(ctx, "/v1/catalog/register", entry(key, value))))
	default:
		call := c.history.Begin(rig.Op{Client: c.id, Kind: rig.Write, Key: key, Value: ""})
		call.Wrote(outcome(at.put(ctx, "/v1/catalog/deregister", map[string]any{"Node": "ext-" + key, "ServiceID": key})))
	}
}

var onlyFault = flag.String("fault", "", "the only kind of fault in TestTorture, such as \"paused leader\"")

// faultInjector injects faults into a cluster and repairs them.
type faultInjector struct {
	lab  *lab
	h    *rig.History // the clock for log
	done map[string]int
	log  []string
	undo []func() // ends the faults that repair does not know
}

func (m *faultInjector) note(format string, args ...any) {
	m.log = append(m.log, m.h.Now().Round(time.Millisecond).String()+" "+fmt.Sprintf(format, args...))
}

// once injects a random fault, waits, repairs it, and waits again.
func (m *faultInjector) once() {
	l := m.lab
	victims := l.rand.Perm(len(l.servers))[:1+l.rand.IntN(len(l.servers)/2)]
	kinds := []string{"kill", "stop", "partition", "deaf", "bridge", "loss", "full disk", "hung disk", "kill all",
		"paused leader", "late replies", "quick restart", "hand over", "slow disk", "clock jump", "wrong clock"}
	kind := kinds[l.rand.IntN(len(kinds))]
	if *onlyFault != "" {
		if kind = *onlyFault; !slices.Contains(kinds, kind) {
			l.t.Fatalf("-fault must be one of %q", kinds)
		}
	}
	if kind == "paused leader" || kind == "late replies" || kind == "hand over" {
		victims = m.leader() // these faults put the leader's reads at risk
	}
	m.done[kind]++
	m.note("%s %v", kind, victims)
	for _, i := range victims {
		m.inject(kind, l.servers[i])
	}
	if kind == "kill all" {
		for _, s := range l.servers {
			s.kill()
		}
	}
	pause(l.ctx, 500*time.Millisecond+l.jitter(4*time.Second))
	m.repair()
	m.note("healed")
	pause(l.ctx, l.jitter(4*time.Second))
}

// leader returns the index of the leading server, or nil if no server leads.
func (m *faultInjector) leader() []int {
	for i, s := range m.lab.servers {
		ctx, cancel := context.WithTimeout(m.lab.ctx, time.Second)
		leads := s.leads(ctx)
		cancel()
		if leads {
			return []int{i}
		}
	}
	return nil
}

func (m *faultInjector) inject(kind string, a *agent) {
	l := m.lab
	l.t.Helper()
	var err error
	switch kind {
	case "kill":
		a.kill()
	case "stop", "paused leader":
		err = a.process().Stop()
	case "late replies":
		for _, o := range l.agents() {
			if o != a {
				l.net.Set(o.host, a.host, rig.Link{Delay: 600 * time.Millisecond})
			}
		}
	case "quick restart":
		a.kill()
		a.start()
	case "hand over":
		_, _, _ = a.do(l.ctx, http.MethodPost, "/v1/operator/raft/transfer-leader", nil) // may fail
	case "partition":
		l.net.Isolate(a.host)
	case "deaf":
		for _, o := range l.agents() {
			if o != a {
				l.net.CutOneWay(o.host, a.host)
			}
		}
	case "bridge":
		for _, o := range l.servers {
			if o != a && l.rand.IntN(2) == 0 {
				l.net.Cut(a.host, o.host)
			}
		}
	case "loss":
		for _, o := range l.agents() {
			if o != a {
				l.net.Loss(a.host, o.host, 0.3)
			}
		}
	case "full disk":
		// A server that is still starting exits on a full disk with an error, since it
		// cannot save its node ID.
		if m.awaitStarted(a) {
			err = a.disk.Fill()
		}
	case "hung disk":
		err = a.disk.Freeze()
	case "slow disk":
		m.slowDisk(a)
	case "clock jump":
		m.shiftClock(a, m.clockError())
		m.undo = append(m.undo, func() { m.shiftClock(a, 0) })
	case "wrong clock": // lasts through the next faults, until the server is restarted
		m.shiftClock(a, m.clockError())
	}
	if err != nil {
		l.t.Fatalf("%s on %s: %v", kind, a.name, err)
	}
}

// awaitStarted reports whether a server learns of a leader soon.
func (m *faultInjector) awaitStarted(a *agent) bool {
	_, err := await(m.lab.ctx, gapTimeout, func(ctx context.Context) error {
		var leader string
		if err := a.get(ctx, "/v1/status/leader", &leader); err != nil || leader == "" {
			return fmt.Errorf("no leader: %w", err)
		}
		return nil
	})
	if err != nil {
		m.note("%s is only starting: %v", a.name, err)
	}
	return err == nil
}

// slowDisk adds up to a second to each fsync of a server, until the next repair.
func (m *faultInjector) slowDisk(a *agent) {
	t := m.lab.t
	delay := 20*time.Millisecond + m.lab.jitter(time.Second)
	tracer, err := a.process().SlowSync(delay)
	if err != nil {
		t.Fatal(err)
	}
	m.undo = append(m.undo, func() {
		if !tracer.Alive() {
			t.Errorf("the disk of %s was not slow: %s", a.name, tracer.Tail(tail))
		}
		if err := tracer.Kill(); err != nil {
			t.Fatal(err)
		}
		m.note("%d fsyncs of %s took %v more", bytes.Count(tracer.Tail(1<<20), []byte("DELAYED")), a.name, delay.Round(time.Millisecond))
	})
}

// clockError draws by how much a clock is ahead or behind. Most values exceed the leader's lease and the TTL of a session.
func (m *faultInjector) clockError() time.Duration {
	sizes := []time.Duration{2 * time.Second, 30 * time.Second, time.Hour, 400 * 24 * time.Hour}
	return sizes[m.lab.rand.IntN(len(sizes))] * time.Duration(1-2*m.lab.rand.IntN(2))
}

// shiftClock sets the error of a server's wall clock, and checks it by the Date of an HTTP response.
func (m *faultInjector) shiftClock(a *agent, by time.Duration) {
	l := m.lab
	if err := a.process().ShiftClock(by); errors.Is(err, rig.ErrNoClock) {
		fmt.Printf("lab: NOT INJECTED: %v\n", err)
		return
	}
	if _, err := await(l.ctx, longWait, func(ctx context.Context) error { // the process may only be starting
		if err := a.process().ShiftClock(by); err != nil {
			return err
		}
		earliest := time.Now().Add(by).Truncate(time.Second)
		_, header, err := a.do(ctx, http.MethodGet, "/v1/status/leader", nil)
		if err != nil {
			return err
		}
		if date, err := http.ParseTime(header.Get("Date")); err != nil || date.Before(earliest) || date.After(time.Now().Add(by)) {
			return fmt.Errorf("its Date is %q", header.Get("Date"))
		}
		return nil
	}); err != nil {
		l.t.Fatalf("could not shift the clock of %s by %v: %v", a.name, by, err)
	}
	m.note("the clock of %s is off by %v", a.name, by)
}

func (m *faultInjector) repair() {
	l := m.lab
	l.t.Helper()
	for _, undo := range m.undo {
		undo()
	}
	m.undo = nil
	l.net.Reset()
	for _, s := range l.servers {
		for _, f := range []func() error{s.process().Cont, s.disk.Thaw, s.disk.Free} {
			if err := f(); err != nil {
				l.t.Fatalf("heal %s: %v", s.name, err)
			}
		}
		if !s.alive() {
			s.start()
		}
	}
}

// sameState checks that all servers hold the same state: it compares their catalogs
// byte by byte, and the hashes of all their tables.
func (l *lab) sameState() {
	l.t.Helper()
	if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
		if err := l.caughtUp(ctx); err != nil {
			return err
		}
		var first string
		for i, s := range l.servers {
			state, err := s.state(ctx)
			if err != nil {
				return err
			}
			if i == 0 {
				first = state
			}
			if state != first {
				return fmt.Errorf("%s and %s differ: %s", l.servers[0].name, s.name, difference(first, state))
			}
		}
		return nil
	}); err != nil {
		l.t.Errorf("THE SERVERS' STATES DIFFER: %v", err)
	}
	l.sameHashes()
}

// state returns the whole catalog as this server has it.
func (a *agent) state(ctx context.Context) (string, error) {
	var b strings.Builder
	for _, path := range []string{"/v1/catalog/nodes", "/v1/catalog/services", "/v1/health/state/any"} {
		out, _, err := a.do(ctx, "GET", path+"?stale", nil)
		if err != nil {
			return "", err
		}
		b.Write(out)
		b.WriteByte('\n')
	}
	var names map[string][]string
	if err := a.get(ctx, "/v1/catalog/services?stale", &names); err != nil {
		return "", err
	}
	for _, name := range sortedKeys(names) {
		out, _, err := a.do(ctx, "GET", "/v1/catalog/service/"+name+"?stale", nil)
		if err != nil {
			return "", err
		}
		b.Write(out)
		b.WriteByte('\n')
	}
	return b.String(), nil
}

// difference returns the text around the first byte in which a and b differ.
func difference(a, b string) string {
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	around := func(s string) string { return s[max(0, min(i, len(s))-100):min(len(s), i+100)] }
	return fmt.Sprintf("\n  %s\n  %s", around(a), around(b))
}
