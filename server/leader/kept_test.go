package leader_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/leader"
	"consul.internal/test/harness"
	"consul.internal/test/stubs"
)

// pinged is a running Reconciler, with one server at which agents answer pings. mu guards its fields.
type pinged struct {
	*fakeCluster
	t        *testing.T
	changed  chan struct{}
	suspects chan string

	members           []leader.Member
	gossip            bool // reaches the members
	silent            map[string]bool
	silentInRaft      []string
	unsynced          bool
	stays             bool // the members say over gossip that they have not left
	missed            bool // suspects answer none of the leader's probes
	frozen            bool // there is a second server, which does not reply
	frozenAt          time.Time
	calls, nodesAsked int
}

type pingServer struct{ *pinged }

func (p pingServer) Call(_ context.Context, _ string, in, out any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls++
	reply := out.(*rpc.PingReply)
	for i, n := range in.(*rpc.PingRequest).Nodes {
		p.nodesAsked++
		if !p.silent[n.Name] {
			reply.Answers = append(reply.Answers, rpc.PingAnswer{Node: i, Synced: !p.unsynced})
		}
	}
	return nil
}

type frozenServer struct{}

func (frozenServer) Call(ctx context.Context, _ string, _, _ any) error {
	<-ctx.Done()
	return ctx.Err()
}

func (p *pinged) servers() map[string]rpc.Caller {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen {
		return map[string]rpc.Caller{"s": pingServer{p}, "frozen": frozenServer{}}
	}
	return map[string]rpc.Caller{"s": pingServer{p}}
}

// newPinged registers the members c0, c1 and so on as passing.
func newPinged(t *testing.T, members int, pings bool) *pinged {
	p := &pinged{fakeCluster: newWorld(), t: t, changed: make(chan struct{}, 1), gossip: true, silent: map[string]bool{}}
	for i := range members {
		m := client(fmt.Sprint("c", i), leader.Alive)
		m.Pings, p.silent[m.Name] = pings, !pings
		p.members = append(p.members, m)
	}
	p.suspects = make(chan string)
	r := stubs.Reconciler(&leader.Reconciler{
		Caller: p.fakeCluster, PoolStarted: time.Now(), Log: zap.NewNop(), Changed: p.changed,
		Servers: p.servers, Suspects: p.suspects,
		Silent: func(d time.Duration) []string {
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.frozen && time.Since(p.frozenAt) > d {
				return []string{"frozen"}
			}
			return p.silentInRaft
		},
		Unresponsive: func(ctx context.Context, _ string) bool {
			p.mu.Lock()
			missed := p.missed
			p.mu.Unlock()
			return missed && sleep.For(ctx, time.Second)
		},
		Stays:   func(context.Context, string) bool { p.mu.Lock(); defer p.mu.Unlock(); return p.stays },
		Members: func() []leader.Member { p.mu.Lock(); defer p.mu.Unlock(); return slices.Clone(p.members) },
		Reachable: func(ctx context.Context, _ leader.Member) bool {
			p.mu.Lock()
			reached := p.gossip
			p.mu.Unlock()
			return reached || !sleep.For(ctx, 500*time.Millisecond)
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); r.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	time.Sleep(time.Second)
	p.takeTrace()
	return p
}

func (p *pinged) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// pool gives all members a status, and lets gossip reach them if that is Alive.
func (p *pinged) pool(status leader.Status) {
	p.set(func() {
		p.gossip = status == leader.Alive
		for i := range p.members {
			p.members[i].Status = status
		}
	})
	p.changed <- struct{}{}
}

// leave lets c0 leave the pool. A leaving agent answers no pings.
func (p *pinged) leave() {
	p.t.Helper()
	p.set(func() { p.silent["c0"] = true })
	p.pool(leader.Left)
	p.after(time.Second, "c0 gone")
}

func (p *pinged) after(d time.Duration, want string) {
	p.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := p.takeTrace(); got != want {
		p.t.Errorf("did %.200q, want %q", got, want)
	}
}

// TestManyKept checks the verdicts and the cost when gossip has lost every member.
func TestManyKept(t *testing.T) {
	harness.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		const members = 10_000
		p := newPinged(t, members, true)
		if p.calls != 0 {
			t.Errorf("%d calls in a healthy cluster", p.calls)
		}
		p.pool(leader.Failed)
		p.after(45*time.Second, "")
		p.set(func() { p.calls, p.nodesAsked, p.silent["c7"] = 0, 0, true })
		p.after(2*time.Second, "c7 critical")
		p.set(func() {
			if p.calls > 21 || p.nodesAsked > 5*members {
				t.Errorf("%d calls about %d nodes in two seconds", p.calls, p.nodesAsked)
			}
			p.silent["c7"] = false
		})
		p.after(time.Second, "c7 passing")
	})
}

// TestAgentOfAFrozenServer checks that an agent gets the time to move to another server while gossip is blocked, and only then.
func TestAgentOfAFrozenServer(t *testing.T) {
	for blocked, want := range map[bool]string{true: "", false: "c1 critical"} {
		synctest.Test(t, func(t *testing.T) {
			p := newPinged(t, 2, true)
			fail := func(member int) {
				p.set(func() { p.members[member].Status, p.gossip = leader.Failed, false })
				p.changed <- struct{}{}
			}
			if blocked {
				fail(0)
				p.after(3*time.Second, "")
			}
			p.set(func() { p.frozen, p.silent["c1"] = true, true })
			fail(1)
			p.after(1800*time.Millisecond, want)
			if blocked {
				p.after(2*time.Second, "c1 critical")
			}
		})
	}
}

// TestServerFreezesAsGossipIsBlocked checks that an agent gets the time to move as soon as another suspect answers a ping. If both
// are silent, they may have died with the server.
func TestServerFreezesAsGossipIsBlocked(t *testing.T) {
	for otherAnswers, want := range map[bool]string{true: "", false: "c1 critical|c0 critical"} {
		synctest.Test(t, func(t *testing.T) {
			p := newPinged(t, 2, true)
			p.set(func() {
				p.frozen, p.missed, p.gossip = true, true, false
				p.silent["c1"], p.silent["c0"] = true, !otherAnswers
			})
			p.suspects <- "c1"
			p.after(500*time.Millisecond, "")
			p.suspects <- "c0"
			p.after(1500*time.Millisecond, want)
		})
	}
}

// TestOnlySuspectOfAFrozenServer checks that an agent can move to another server, which it does two seconds after its server's last
// sign of life.
func TestOnlySuspectOfAFrozenServer(t *testing.T) {
	for moves, want := range map[bool]string{true: "", false: "c0 critical"} {
		synctest.Test(t, func(t *testing.T) {
			p := newPinged(t, 1, true)
			p.set(func() { p.frozen, p.frozenAt, p.missed, p.gossip, p.silent["c0"] = true, time.Now(), true, false, true })
			p.after(250*time.Millisecond, "")
			p.suspects <- "c0"
			p.after(1950*time.Millisecond, "")
			p.set(func() { p.silent["c0"] = !moves })
			p.after(400*time.Millisecond, want)
		})
	}
}

// TestSilentInRaft checks that a member which raft misses is probed without a report from gossip, and that the probes decide.
func TestSilentInRaft(t *testing.T) {
	for dead, want := range map[bool]string{true: "c1 critical", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			p := newPinged(t, 2, true)
			p.set(func() { p.missed, p.gossip, p.silent["c1"] = dead, !dead, true })
			p.after(5*time.Second, "")
			p.set(func() { p.silentInRaft = []string{"id-c1"} })
			p.after(2500*time.Millisecond, want)
		})
	}
}

// TestPingsEnd checks that nothing is pinged once gossip works again.
func TestPingsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPinged(t, 300, true)
		p.pool(leader.Failed)
		p.after(5*time.Second, "")
		p.pool(leader.Alive)
		p.after(70*time.Second, "")
		p.set(func() { p.calls = 0 })
		p.after(time.Minute, "")
		if p.calls != 0 {
			t.Errorf("%d calls in a healthy cluster", p.calls)
		}
	})
}

// TestReturnWaitsForChecks checks that old results of checks do not return to the answers with their node.
func TestReturnWaitsForChecks(t *testing.T) {
	for name, do := range map[string]func(*pinged){
		"the agent reports them": func(p *pinged) {
			p.after(2*time.Second, "")
			p.set(func() { p.unsynced = false })
			p.after(300*time.Millisecond, "c0 passing")
		},
		"the agent never says so": func(p *pinged) {
			p.after(2900*time.Millisecond, "")
			p.after(1200*time.Millisecond, "c0 passing")
		},
		"an earlier release": func(p *pinged) { p.after(0, "c0 passing") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pings := name != "an earlier release"
				p := newPinged(t, 1, pings)
				p.set(func() { p.others, p.silent["c0"] = []*catalog.Check{{CheckID: "port", Status: catalog.Passing}}, true })
				p.pool(leader.Failed)
				p.after(time.Second, "c0 critical")
				p.after(time.Minute, "")
				p.set(func() { p.unsynced, p.silent["c0"] = true, !pings })
				p.pool(leader.Alive)
				do(p)
			})
		})
	}
}

// TestAgentOutsideThePool checks that a node which was removed, and whose agent registers it again
// without gossip, is judged by pings. Nodes that no agent has registered are left alone.
func TestAgentOutsideThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPinged(t, 1, true)
		p.leave()
		p.set(func() {
			p.gossip, p.silent["c0"], p.silent["copy"] = false, false, true
			meta := map[string]string{catalog.VersionMetaKey: "1.21.0"}
			p.nodes["c0"] = &catalog.Node{ID: "id-c0", Name: "c0", Meta: meta}
			p.nodes["copy"] = &catalog.Node{ID: "id-copy", Name: "copy", Meta: meta}
			p.nodes["external"] = &catalog.Node{ID: "id-external", Name: "external"}
		})
		p.after(3*time.Minute, "c0 passing")
		p.set(func() { p.silent["c0"] = true })
		p.after(2*time.Second, "c0 critical|c0 gone")
	})
}

// TestLeftAgentRegistersAndDies covers an agent that dies before any ping, so its node has never had a serfHealth check.
func TestLeftAgentRegistersAndDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPinged(t, 1, true)
		p.leave()
		p.set(func() {
			p.gossip, p.silent["c0"] = false, true
			p.nodes["c0"] = &catalog.Node{ID: "id-c0", Name: "c0", Meta: map[string]string{catalog.VersionMetaKey: "1.21.0"}}
		})
		p.after(3*time.Minute, "c0 critical|c0 gone")
	})
}
