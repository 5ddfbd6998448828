//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

// This file builds two sites with ACLs, and with TLS or a gossip key, at the ends of a path, and loads them with queries and small writes.

// layout says how dc2 belongs to the federation of the primary datacenter dc1.
type layout string

const (
	byHand   layout = "by-hand" // dc2 has three servers
	withKey  layout = "keyed"   // the same with a gossip key in place of certificates
	relayed  layout = "relayed" // also by hand; dc1 and dc2 reach only dc3, which is near dc1
	asSite   layout = "enrolled"
	asBranch layout = "branch"
)

// transferWait is the timeout of anything that crosses the path.
const transferWait = 3 * time.Minute

// needPaths skips a test that takes too long for make test-cluster.
func needPaths(t *testing.T) {
	t.Helper()
	if !*withPaths {
		harness.RunBy(t, "test-paths", "real processes on far and narrow paths")
	}
	need(t)
}

func layouts() []layout { return []layout{byHand, withKey, relayed, asSite, asBranch} }

// ends is a WAN whose first two datacenters have a client agent, and a service for each of endServices.
type ends struct {
	*wan
	layout layout
	binary string
	title  string // begins the lines with figures
}

// endServices is the number of services that each end registers. The first one is asked for all the time.
const endServices = 11

func endService(i int) string { return fmt.Sprintf("web%d", i) }

func endAddr(dc, i int) string { return fmt.Sprintf("10.8.%d.%d", dc+1, i+1) }

func endName(dc, i int) string { return fmt.Sprintf("%s.service.dc%d.consul.", endService(i), dc+1) }

// newEnds starts all but dc2, which startServers and startClient add.
func newEnds(t *testing.T, title string, l layout, binary string, path rig.Path) *ends {
	harness.Need(t, "ip")
	sites := []site{{servers: 1, clients: 1}, {servers: 1, clients: 1}}
	switch l {
	case byHand, withKey:
		sites[1].servers = 3
	case relayed:
		sites = append(sites, site{servers: 1})
	}
	e := &ends{wan: newWAN(t, hubDelay, sites...), layout: l, binary: binary, title: fmt.Sprintf("%s, %s", title, l)}
	for _, dc := range e.dcs {
		for _, a := range dc.agents() {
			a.lab, a.http = dc, a.host.HTTPClient(transferWait) // a branch has a token of its own
			harness.Must(t, a.host.UseCubic(e.ctx))
		}
	}
	e.net.SetPath(e.hosts(e.neighbour()), e.hosts(1), path)
	if e.isEnrolled() {
		e.found()
	} else {
		e.configureByHand()
	}
	for _, a := range e.agents() {
		if a.lab != e.dcs[1] {
			e.launch(a)
			a.awaitWrite()
		}
	}
	e.dcs[0].servers[0].fill(endServices, endService, func(i int) string { return endAddr(0, i) })
	return e
}

func (e *ends) isEnrolled() bool { return e.layout == asSite || e.layout == asBranch }

// neighbour returns the datacenter at the other end of dc2's path.
func (e *ends) neighbour() int {
	if e.layout == relayed {
		return 2
	}
	return 0
}

func (e *ends) hosts(dc int) (hosts []*rig.Host) {
	for _, a := range e.dcs[dc].agents() {
		hosts = append(hosts, a.host)
	}
	return hosts
}

// across calls do for each pair of hosts that the path connects, with the host of dc2 second.
func (e *ends) across(do func(a, b *rig.Host)) {
	for _, a := range e.hosts(e.neighbour()) {
		for _, b := range e.hosts(1) {
			do(a, b)
		}
	}
}

// carried returns the bytes that were sent to dc2 and from it so far, with their headers.
func (e *ends) carried() (to, from int64) {
	e.across(func(a, b *rig.Host) { to, from = to+e.net.Counters(a, b).Bytes, from+e.net.Counters(b, a).Bytes })
	return to, from
}

func (e *ends) configureByHand() {
	if e.layout == withKey {
		for _, a := range e.agents() {
			a.args = append(slices.Clone(a.args), "-encrypt="+gossipKey)
		}
	} else {
		e.secureAll()
	}
	denyByDefault(e.agents())
	for _, dc := range e.dcs {
		dc.token.Store(new(managementToken))
	}
	for _, a := range e.agents() {
		a.args = slices.DeleteFunc(a.args, func(arg string) bool { return arg == "-retry-join-wan=d1s2" })
		a.wrap = func(args ...string) []string { return append([]string{e.binary}, args[1:]...) }
	}
	if e.layout == relayed {
		e.net.Partition(e.hosts(0), e.hosts(1))
		s := e.dcs[1].servers[0]
		s.args[slices.Index(s.args, "-retry-join-wan=d1s1")] = "-retry-join-wan=d3s1"
	}
}

// found runs "consul init" on the server of dc1.
func (e *ends) found() {
	s := e.dcs[0].servers[0]
	e.setUp(s, "init", "-datacenter=dc1")
	token := harness.Good(os.ReadFile(filepath.Join(filepath.Dir(s.dir), "token")))(e.t)
	for _, dc := range e.dcs {
		dc.token.Store(new(strings.TrimSpace(string(token))))
	}
}

// setUp runs "consul init" or "consul enroll" on a machine.
func (e *ends) setUp(a *agent, args ...string) {
	home := a.dir
	a.dir, a.args = filepath.Join(home, "data"), nil
	a.command(e.binary, append(args, "-dir="+home, "-node="+a.name, "-bind="+a.host.Addr().String())...)
	a.use(e.binary)
}

// launch starts an agent, after enrolling its machine if the layout needs that.
func (e *ends) launch(a *agent) {
	if first := e.dcs[0].servers[0]; e.isEnrolled() && a != first {
		at, role := a.lab.servers[0], "-server=false"
		switch {
		case a.server && e.layout == asBranch:
			at, role = first, "-branch=dc2"
		case a.server:
			at, role = first, "-new-datacenter=dc2"
		case e.layout == asBranch && a.lab == e.dcs[1]:
			at, role = first, "-datacenter=dc2"
		}
		e.enrol(a, at, role)
	}
	a.start()
}

// enrol invites a machine at a server, with a flag for its role, and enrols it.
func (e *ends) enrol(a, at *agent, role string) {
	file := a.dir + ".invitation"
	at.command("sh", "-c", `"$0" invite "$1" > "$2"`, e.binary, role, file)
	e.setUp(a, "enroll", "-file="+file)
}

// insist repeats a step until it succeeds, and returns how long that took. It ends the test after transferWait.
func (e *ends) insist(what string, step func(context.Context) error) time.Duration {
	e.t.Helper()
	took, err := await(e.ctx, transferWait, step)
	if err != nil {
		e.t.Fatalf("%s: %s: %v", e.title, what, err)
	}
	return took
}

// startServers starts the servers of dc2, and returns when dc1 lists it.
func (e *ends) startServers() {
	for _, s := range e.dcs[1].servers {
		e.launch(s)
	}
	e.insist("dc1 lists dc2", func(ctx context.Context) error {
		var dcs []string
		if err := e.dcs[0].servers[0].get(ctx, "/v1/catalog/datacenters", &dcs); err != nil || slices.Contains(dcs, "dc2") {
			return err
		}
		return fmt.Errorf("it lists %v", dcs)
	})
}

// furnish gives dc2 its services, and a branch its token. It returns when the servers of both ends resolve the other end.
func (e *ends) furnish() {
	if e.layout == asBranch {
		var token aclToken
		e.insist("a token for the branch", func(ctx context.Context) error {
			rights := map[string]any{"Local": true, "Policies": []map[string]string{{"Name": "global-management"}}}
			return e.dcs[0].servers[0].set(ctx, "/v1/acl/token?dc=dc2", rights, &token)
		})
		e.dcs[1].token.Store(&token.SecretID)
	}
	e.dcs[1].servers[0].fill(endServices, endService, func(i int) string { return endAddr(1, i) })
	e.insist("the first names", func(ctx context.Context) error { return e.current(ctx, e.endServers()) })
}

func (e *ends) startClient() {
	e.launch(e.client(1))
	e.client(1).awaitWrite()
}

func (e *ends) endServers() []*agent { return slices.Concat(e.dcs[0].servers, e.dcs[1].servers) }

func (e *ends) endAgents() []*agent { return slices.Concat(e.dcs[0].agents(), e.dcs[1].agents()) }

// opposite returns the end that an agent is not in.
func (e *ends) opposite(a *agent) int {
	if a.lab == e.dcs[0] {
		return 1
	}
	return 0
}

// current returns nil if the agents resolve a name of the other end without the stale mark.
func (e *ends) current(ctx context.Context, agents []*agent) error {
	for _, a := range agents {
		dc := e.opposite(a)
		m, err := a.ask(ctx, endName(dc, 0))
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		if !slices.Equal(addresses(m), []string{endAddr(dc, 0)}) || stale(m) {
			return fmt.Errorf("%s answers %s %v, stale: %t", a.name, dns.RcodeToString[m.Rcode], addresses(m), stale(m))
		}
	}
	return nil
}

// copied returns nil if the servers have complete copies of the other end, with at least so many names.
func (e *ends) copied(ctx context.Context, servers []*agent, names int) error {
	type fullCopy struct {
		Datacenter string
		Complete   bool
		Names      int
	}
	for _, s := range servers {
		var copies []fullCopy
		if err := s.get(ctx, "/v1/agent/full-copies", &copies); err != nil {
			return err
		}
		dc := fmt.Sprintf("dc%d", e.opposite(s)+1)
		if !slices.ContainsFunc(copies, func(c fullCopy) bool { return c.Datacenter == dc && c.Complete && c.Names >= names }) {
			return fmt.Errorf("%s has the copies %+v", s.name, copies)
		}
	}
	return nil
}

// losses returns the log lines so far in which an agent has declared a datacenter lost.
func (e *ends) losses() (lines []string) {
	for _, a := range e.agents() {
		for line := range strings.Lines(a.logs()) {
			if strings.Contains(line, "a datacenter is lost") {
				lines = append(lines, a.name+": "+line)
			}
		}
	}
	return lines
}

// load is the ordinary life of some agents: each asks for a name of the other end five times a second, and writes there.
type load struct {
	stop    context.CancelFunc
	writers sync.WaitGroup
	streams []*stream

	mu     sync.Mutex
	writes []time.Duration
	failed []string
}

// startLoad starts a load. A branch may not write to its hub, so its agents only ask.
func (e *ends) startLoad(agents []*agent) *load {
	ctx, stop := context.WithCancel(e.ctx)
	l := &load{stop: stop}
	for _, a := range agents {
		dc := e.opposite(a)
		l.streams = append(l.streams, a.stream(200*time.Millisecond, func(int) string { return endName(dc, 0) }))
		if dc == 1 || e.layout != asBranch {
			l.writers.Go(func() { l.write(ctx, a, dc) })
		}
	}
	e.t.Cleanup(func() { l.end() })
	return l
}

func (l *load) write(ctx context.Context, a *agent, dc int) {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		began := time.Now()
		err := a.put(a.lab.ctx, fmt.Sprintf("/v1/kv/small?dc=dc%d", dc+1), a.name)
		took := time.Since(began)
		l.mu.Lock()
		l.writes = append(l.writes, took)
		if err != nil {
			l.failed = append(l.failed, fmt.Sprintf("%s after %v: %v", began.UTC().Format(clock), took.Round(time.Millisecond), err))
		}
		l.mu.Unlock()
	}
}

// loadResult is what a load has seen.
type loadResult struct {
	writes []time.Duration
	failed []string // the errors of the writes
	// stale is the share of answers that were stale, wrong or missing at the worst agent, in percent.
	stale   float64
	staleAt string
	wrong   int // the wrong or missing answers of all agents
}

// end stops the load.
func (l *load) end() (o loadResult) {
	l.stop()
	for _, s := range l.streams {
		s.stop()
	}
	l.writers.Wait()
	o.writes, o.failed = l.writes, l.failed
	for _, s := range l.streams {
		replies, bad := s.end(), 0
		for _, r := range replies {
			if len(r.addrs) == 0 {
				o.wrong++
			}
			if len(r.addrs) == 0 || r.stale {
				bad++
			}
		}
		if share := 100 * float64(bad) / float64(max(1, len(replies))); share >= o.stale {
			o.stale, o.staleAt = share, fmt.Sprintf("%d of %d at %s", bad, len(replies), s.agent.name)
		}
	}
	return o
}

func (o loadResult) String() string {
	return fmt.Sprintf("failed-writes=%d of %d (slowest %v) stale=%.1f%% (%s) unanswered=%d",
		len(o.failed), len(o.writes), rig.Summarize(o.writes).Worst.Round(time.Millisecond), o.stale, o.staleAt, o.wrong)
}

// firstLines joins the first few of some lines for a failure.
func firstLines(lines []string) string {
	return "\n" + strings.Join(lines[:min(len(lines), maxBad)], "\n")
}
