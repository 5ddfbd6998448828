package leader_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/leader"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
)

// fakeCluster is a catalog and a raft cluster in memory that records changes.
type fakeCluster struct {
	refuse error // returned by AddServer
	mu     sync.Mutex
	nodes  map[string]*catalog.Node
	checks map[string]*catalog.Check // serfHealth checks by node
	consul map[string]*catalog.Service
	others []*catalog.Check // of the services of every node
	trace  []string
	broken error

	inRaft    []string // the result of ServerIDs
	answering bool     // the result of Answers

	beforeWrite func() // runs before a registration or transaction is applied; optional
}

func (w *fakeCluster) Call(_ context.Context, method string, in, out any) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken != nil {
		return w.broken
	}
	switch in := in.(type) {
	case *rpc.NodeRequest:
		if reply, ok := out.(*rpc.NodeReply); ok {
			reply.Node = w.nodes[in.Node]
			for _, n := range w.nodes {
				if reply.Node != nil {
					break
				}
				if n.ID == in.Node {
					reply.Node = n
				}
			}
			if svc := w.consul[in.Node]; svc != nil {
				reply.Services = []*catalog.Service{svc}
			}
		} else if reply, ok := out.(*rpc.ChecksReply); ok && w.checks[in.Node] != nil {
			reply.Checks = append([]*catalog.Check{w.checks[in.Node]}, w.others...)
		}
	case *rpc.NodesRequest:
		out.(*rpc.NodesReply).Nodes = slices.Collect(maps.Values(w.nodes))
	case *rpc.ServiceRequest:
		reply := out.(*rpc.InstancesReply)
		for name, svc := range w.consul {
			if n := w.nodes[name]; n != nil {
				reply.Instances = append(reply.Instances, &catalog.Instance{Node: n, Service: svc})
			}
		}
	case *rpc.StateRequest:
		for _, c := range w.checks {
			out.(*rpc.ChecksReply).Checks = append(out.(*rpc.ChecksReply).Checks, c)
		}
	case *rpc.TxnRequest:
		w.interfere()
		out.(*rpc.TxnReply).Errors = w.transact(in.Ops)
	case *rpc.RegisterRequest:
		w.interfere()
		if c := in.If; c != nil && c.Name != "" && w.nodes[c.Name] == nil {
			return fault.Conflict
		}
		w.nodes[in.Node.Name] = in.Node
		if in.Service != nil {
			w.consul[in.Node.Name] = in.Service
		}
		for _, c := range in.Checks {
			w.checks[in.Node.Name] = c
			w.trace = append(w.trace, in.Node.Name+" "+string(c.Status))
		}
	case *rpc.DeregisterRequest:
		if in.ServiceID != "" {
			delete(w.consul, in.Node)
			w.trace = append(w.trace, in.Node+" without "+in.ServiceID)
			return nil
		}
		delete(w.nodes, in.Node)
		delete(w.checks, in.Node)
		w.trace = append(w.trace, in.Node+" gone")
	default:
		return fmt.Errorf("%s is not expected", method)
	}
	return nil
}

func (w *fakeCluster) interfere() {
	if w.beforeWrite != nil {
		w.beforeWrite()
	}
}

// transact applies all operations, or none if a check-and-set fails.
func (w *fakeCluster) transact(ops []kv.Op) []kv.OpError {
	for i, op := range ops {
		stale := op.Node != nil && op.Node.Verb == kv.CAS && w.nodes[op.Node.Node.Name] != nil
		if s := op.Service; s != nil && s.Verb == kv.CAS && w.consul[s.Node] != nil {
			stale = w.consul[s.Node].ModifyIndex != s.Service.ModifyIndex
		}
		if stale {
			return []kv.OpError{{OpIndex: i, What: "index is stale"}}
		}
	}
	for _, op := range ops {
		switch {
		case op.Node != nil:
			w.nodes[op.Node.Node.Name] = &op.Node.Node
		case op.Service != nil:
			w.consul[op.Service.Node] = &op.Service.Service
		default:
			c := &op.Check.Check
			w.checks[c.Node] = c
			w.trace = append(w.trace, c.Node+" "+string(c.Status))
		}
	}
	return nil
}

func (w *fakeCluster) AddServer(_ context.Context, id, addr string, voter bool) error {
	if w.refuse != nil {
		return w.refuse
	}
	w.trace = append(w.trace, fmt.Sprintf("raft + %s %s %t", id, addr, voter))
	return nil
}

func (w *fakeCluster) RemoveServer(_ context.Context, id string) error {
	w.trace = append(w.trace, "raft - "+id)
	return fault.Newf(fault.NotFound, "not there")
}

func (w *fakeCluster) RemoveForeign(_ context.Context, id string) error {
	w.trace = append(w.trace, "raft foreign "+id)
	return nil
}

func (w *fakeCluster) ServerIDs() []string { return w.inRaft }

func (w *fakeCluster) Answers(context.Context, string) bool { return w.answering }

func (w *fakeCluster) RemoveSilent(_ context.Context, id string, _ time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inRaft = slices.DeleteFunc(w.inRaft, func(other string) bool { return other == id })
	w.trace = append(w.trace, "raft silent "+id)
	return nil
}

// takeTrace returns the trace since the last call.
func (w *fakeCluster) takeTrace() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := strings.Join(w.trace, "|")
	w.trace = nil
	return out
}

func client(name string, s leader.Status) leader.Member {
	return leader.Member{ID: "id-" + name, Name: name, Address: "10.0.0.1", Status: s}
}

func newWorld() *fakeCluster {
	return &fakeCluster{nodes: map[string]*catalog.Node{}, checks: map[string]*catalog.Check{}, consul: map[string]*catalog.Service{}}
}

// A member that was deregistered has lost its services. One that has only failed still has them.
func TestRegisteredMemberIsAskedToSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status leader.Status
		var asked string
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: newWorld(), Self: "id-me", PoolStarted: time.Now(), Log: zap.NewNop(),
			Members:   func() []leader.Member { return []leader.Member{client("me", leader.Alive), client("c", status)} },
			Reachable: func(context.Context, leader.Member) bool { return status == leader.Alive },
			AskToSync: func(name string) { asked += name },
		})
		for i, step := range []struct {
			status leader.Status
			want   string
		}{{leader.Alive, "c"}, {leader.Alive, ""}, {leader.Failed, ""}, {leader.Alive, ""}, {leader.Left, ""}, {leader.Alive, "c"}} {
			status, asked = step.status, ""
			if err := r.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			if asked != step.want {
				t.Errorf("step %d: asked %q, want %q", i, asked, step.want)
			}
		}
	})
}

func TestMembersInTheCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		var members []leader.Member
		reachable := false
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, Cluster: w, Self: "id-me", PoolStarted: time.Now(), ForgetAfter: 72 * time.Hour, Log: zap.NewNop(),
			Members: func() []leader.Member { return slices.Clone(members) }, Reachable: func(context.Context, leader.Member) bool { return reachable },
		})
		step := func(want string, now ...leader.Member) {
			t.Helper()
			members = now
			if err := r.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := w.takeTrace(); got != want {
				t.Errorf("did %q, want %q", got, want)
			}
		}
		server := client("s", leader.Alive)
		server.Server = &leader.ServerInfo{Port: 8300}
		replica := client("r", leader.Alive)
		replica.Server = &leader.ServerInfo{Port: 8300, NonVoter: true}
		me := client("me", leader.Alive)

		step("me passing", me)
		step("", me)
		step("c passing", me, client("c", leader.Alive))
		step("c critical", me, client("c", leader.Failed))
		step("", me, client("c", leader.Failed))
		step("", me, client("c", leader.Alive)) // critical in the catalog, and it does not answer a probe
		reachable = true
		step("c passing", me, client("c", leader.Alive))
		step("", me, client("c", leader.Failed)) // the pool is wrong about it
		reachable = false
		step("c gone", me, client("c", leader.Left))
		step("", me, client("c", leader.Left))
		step("raft + id-s 10.0.0.1:8300 false|s passing|raft + id-r 10.0.0.1:8300 false|r passing", me, server, replica)
		own := *w.consul["s"] // as the configuration of the server completes it
		own.Tags, own.Port, own.EnableTagOverride = []string{"ui"}, 8500, true
		w.consul["s"] = &own
		step("raft + id-s 10.0.0.1:8300 false|raft + id-r 10.0.0.1:8300 false", me, server, replica)
		own.Meta = map[string]string{"version": "old"}
		step("raft + id-s 10.0.0.1:8300 false|raft + id-r 10.0.0.1:8300 false", me, server, replica)
		if got := w.consul["s"]; !got.SameContent(leader.OwnService(server.Server)) {
			t.Errorf("the entry of an older version was not replaced: %+v", got)
		}
		foreign := client("f", leader.Alive)
		foreign.Server = &leader.ServerInfo{Port: 8300, Cluster: "another"}
		r.ClusterID = func() string { return "ours" }
		step("raft + id-s 10.0.0.1:8300 false|raft + id-r 10.0.0.1:8300 false|raft foreign id-f", me, server, replica, foreign)
		step("raft + id-s 10.0.0.1:8300 false|raft + id-r 10.0.0.1:8300 false", me, server, replica)
		for _, w.refuse = range []error{fault.Conflict, fault.Unavailable} { // raft has time, and the catalog does not wait for it
			early := client("e", leader.Alive)
			early.Server = &leader.ServerInfo{Port: 8300}
			step("e passing", me, early, server, replica)
			step("raft - id-e|e gone", me, server, replica)
		}
		w.refuse = nil
		server.Status = leader.Leaving
		step("raft + id-r 10.0.0.1:8300 false", me, server, replica)
		server.Status = leader.Left
		step("raft + id-r 10.0.0.1:8300 false|raft - id-s|s gone", me, server, replica)
		step("raft - id-r|r gone|c passing", me, client("c", leader.Alive)) // r was forgotten by the pool

		// Another node has the name now, so events about the old one must not affect it.
		stranger := client("c", leader.Failed)
		stranger.ID = "id-old"
		step("", me, stranger)
		stranger.Status = leader.Left
		step("", me, stranger)

		heir := client("c", leader.Alive) // the machine was set up anew, under the same name
		heir.ID = "id-heir"
		step("c gone|c passing", me, heir)
		step("", me, heir)

		// A leaving leader does not remove itself; it hands over first.
		me.Status = leader.Left
		step("", me, heir)
	})
}

// TestMembersNeverSeen checks members that the pool has not met since all servers were down:
// they stay for a while, then turn critical, and are deregistered at last.
func TestMembersNeverSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.nodes["c"] = &catalog.Node{Name: "c"}
		w.checks["c"] = &catalog.Check{Node: "c", CheckID: catalog.SerfHealth, Status: catalog.Passing}
		w.nodes["external"] = &catalog.Node{Name: "external"} // has no check of its life
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, PoolStarted: time.Now(), ForgetAfter: 72 * time.Hour, Log: zap.NewNop(), Members: func() []leader.Member { return nil },
		})
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{0, ""}, {50 * time.Second, ""}, {11 * time.Second, "c critical"}, {time.Hour, ""}, {72 * time.Hour, "c gone"}} {
			time.Sleep(step.after)
			if err := r.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := w.takeTrace(); got != step.want {
				t.Errorf("after %s more: %q, want %q", step.after, got, step.want)
			}
		}
	})
}

// TestRun checks that Run reconciles at once, after a change, soon after an error or an
// undecided member, and every minute.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		changed := make(chan struct{}, 1)
		var mu sync.Mutex
		m := client("c", leader.Alive)
		reachable := true
		set := func(f func()) { mu.Lock(); defer mu.Unlock(); f() }
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, PoolStarted: time.Now(), Log: zap.NewNop(), Changed: changed,
			Members:   func() []leader.Member { mu.Lock(); defer mu.Unlock(); return []leader.Member{m} },
			Reachable: func(context.Context, leader.Member) bool { mu.Lock(); defer mu.Unlock(); return reachable },
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); r.Run(ctx) }()
		at := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := w.takeTrace(); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
		at(0, "c passing")
		set(func() { m.Status = leader.Failed })
		changed <- struct{}{}
		at(0, "") // it answers
		set(func() { reachable = false })
		at(1100*time.Millisecond, "c critical") // looked at again without being told
		w.mu.Lock()
		w.broken = errors.New("no leader")
		w.mu.Unlock()
		set(func() { m.Status = leader.Alive; reachable = true })
		changed <- struct{}{}
		at(0, "")
		w.mu.Lock()
		w.broken = nil
		w.mu.Unlock()
		at(1100*time.Millisecond, "c passing")
		set(func() { m.Status = leader.Left })
		at(61*time.Second, "c gone")
		cancel()
		<-done
	})
}
