package leader_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/server/leader"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
)

// TestRenamedMember checks that of the names of one ID, the leader registers only the one that answers.
func TestRenamedMember(t *testing.T) {
	named := func(name string, s leader.Status) leader.Member {
		return leader.Member{ID: "id", Name: name, Address: "10.0.0.1", Status: s}
	}
	for _, c := range []struct {
		name, registered string
		members          []leader.Member
		want             string
	}{
		{"the pool lacks the new name", "new", []leader.Member{named("old", leader.Alive)}, ""},
		{"both names are alive", "new", []leader.Member{named("new", leader.Alive), named("old", leader.Alive)}, "new passing"},
		{"the agent may not write its node", "old", []leader.Member{named("new", leader.Alive)}, "new passing"},
		{"the agent registers during a probe", "old", []leader.Member{named("old", leader.Failed)}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				w.nodes[c.registered] = &catalog.Node{ID: "id", Name: c.registered, Address: "10.0.0.1"}
				r := stubs.Reconciler(&leader.Reconciler{
					Caller: w, PoolStarted: time.Now(), Log: zap.NewNop(), Members: func() []leader.Member { return c.members },
					Reachable: func(_ context.Context, m leader.Member) bool {
						if m.Status == leader.Failed {
							delete(w.nodes, "old")
						}
						return m.Name == "new"
					},
				})
				if err := r.Reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got := w.takeTrace(); got != c.want {
					t.Errorf("did %q, want %q", got, c.want)
				}
			})
		})
	}
}

// TestFormerNameAfterLeave checks that the former name does not return when the agent has deregistered its new one.
func TestFormerNameAfterLeave(t *testing.T) {
	old := leader.Member{ID: "id", Name: "old", Address: "10.0.0.1"}
	left := leader.Member{ID: "id", Name: "new", Address: "10.0.0.1", Status: leader.Left}
	for name, passes := range map[string][][]leader.Member{
		"the pool lacks the new name": {{old}, {old}, {old}},
		"a new leader":                {nil, {old, left}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.nodes["new"] = &catalog.Node{ID: "id", Name: "new", Address: "10.0.0.1"}
			r := stubs.Reconciler(&leader.Reconciler{
				Caller: w, PoolStarted: time.Now(), Log: zap.NewNop(),
				Reachable: func(context.Context, leader.Member) bool { return false },
			})
			for _, members := range passes {
				r.Members = func() []leader.Member { return members }
				if err := r.Reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
				delete(w.nodes, "new")
			}
			if got := w.takeTrace(); got != "" {
				t.Errorf("%s: did %q", name, got)
			}
		})
	}
}

// TestRenamedServerLeaves checks that a server with a failed name and one that has left stays in raft only if the failed one is its present name.
func TestRenamedServerLeaves(t *testing.T) {
	server := func(name string, s leader.Status) leader.Member {
		return leader.Member{ID: "id", Name: name, Address: "10.0.0.1", Status: s, Server: &leader.ServerInfo{Port: 8300}}
	}
	for registered, removed := range map[string]bool{"left": true, "failed": false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.nodes[registered] = &catalog.Node{ID: "id", Name: registered, Address: "10.0.0.1"}
			r := stubs.Reconciler(&leader.Reconciler{
				Caller: w, Cluster: w, PoolStarted: time.Now(), Log: zap.NewNop(),
				Members: func() []leader.Member {
					return []leader.Member{server("failed", leader.Failed), server("left", leader.Left)}
				},
			})
			if err := r.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := w.takeTrace(); strings.Contains(got, "raft - id") != removed {
				t.Errorf("with the node %q, the leader did %q", registered, got)
			}
		})
	}
}

// TestNamesakeWithoutHealth checks that a member soon replaces a node of its name that was registered with another ID.
func TestNamesakeWithoutHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		other := &catalog.Node{ID: "another", Name: "c"}
		w.nodes["c"] = other
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, PoolStarted: time.Now(), Log: zap.NewNop(),
			Members: func() []leader.Member { return []leader.Member{client("c", leader.Alive)} },
		})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		go func() {
			time.Sleep(time.Millisecond)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes["c"] = other // the store keeps the node, because the leader skips its update
		}()
		r.Run(ctx)
		if got := w.takeTrace(); got != "c passing|c gone|c passing" {
			t.Errorf("did %q", got)
		}
	})
}
