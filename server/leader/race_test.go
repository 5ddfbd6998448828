package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/leader"
	"consul.internal/test/servertest"
	"consul.internal/test/stubs"
)

// overtaken is a Caller that lets an agent write just before the call with a given number.
type overtaken struct {
	rpc.Caller
	callsLeft int
	write     func()
}

func (o *overtaken) Call(ctx context.Context, method string, in, out any) error {
	if o.callsLeft--; o.callsLeft == 0 {
		o.write()
	}
	return o.Caller.Call(ctx, method, in, out)
}

// TestAgentOvertakesLeader lets an agent register before each call of a reconciliation in turn. The leader has then decided by an
// outdated read, which must neither remove the agent's service nor bring a former name back.
func TestAgentOvertakesLeader(t *testing.T) {
	const id, otherID = "aaaaaaaa-0000-0000-0000-000000000001", "aaaaaaaa-0000-0000-0000-000000000002"
	node := func(id, name string) *catalog.Node { return &catalog.Node{ID: id, Name: name, Address: "10.0.0.1"} }
	member := func(n *catalog.Node, s leader.Status, server *leader.ServerInfo) leader.Member {
		return leader.Member{ID: n.ID, Name: n.Name, Address: n.Address, Status: s, Server: server}
	}
	old, renamed, heir, server := node(id, "old"), node(id, "new"), node(otherID, "old"), &leader.ServerInfo{Port: 8300}
	for name, c := range map[string]struct {
		health  catalog.Status // of the node "old"; empty if it has no serfHealth check
		member  leader.Member
		answers bool // the member answers probes until the agent writes
		agent   *catalog.Node
	}{
		"a live server is renamed":        {catalog.Passing, member(old, leader.Alive, server), true, renamed},
		"a new client is renamed":         {"", member(old, leader.Alive, nil), true, renamed},
		"a returning client is renamed":   {catalog.Critical, member(old, leader.Alive, nil), true, renamed},
		"a failed client is renamed":      {catalog.Passing, member(old, leader.Failed, nil), false, renamed},
		"an heir follows one that left":   {catalog.Critical, member(old, leader.Left, nil), false, heir},
		"an heir follows one that failed": {catalog.Critical, member(heir, leader.Alive, nil), true, heir},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, st := servertest.Open(t, true, 20*time.Second)
				register := func(reg catalog.Registration) {
					servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: reg})
				}
				for call := 1; ; call++ {
					for _, n := range []*catalog.Node{old, renamed} {
						servertest.Do(t, s, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: n.Name}})
					}
					before := catalog.Registration{Node: old}
					if c.health != "" {
						before.Checks = []*catalog.Check{{CheckID: catalog.SerfHealth, Status: c.health}}
					}
					register(before)
					caller := &overtaken{Caller: s, callsLeft: call, write: func() {
						register(catalog.Registration{Node: c.agent, Service: &catalog.Service{Name: "web"}})
					}}
					r := stubs.Reconciler(&leader.Reconciler{
						Caller: caller, PoolStarted: time.Now(), Log: zap.NewNop(),
						Members:   func() []leader.Member { return []leader.Member{c.member} },
						Reachable: func(context.Context, leader.Member) bool { return c.answers && caller.callsLeft > 0 },
					})
					if err := r.Reconcile(t.Context()); err != nil {
						t.Errorf("before call %d: Reconcile returned %v", call, err)
					}
					if caller.callsLeft > 0 {
						return
					}
					_, nodes := st.State().Nodes(nil)
					if len(nodes) != 1 || nodes[0].Name != c.agent.Name || !st.State().HasService("web") {
						t.Errorf("before call %d: got %d nodes and web=%t, want only the node %q with web",
							call, len(nodes), st.State().HasService("web"), c.agent.Name)
					}
				}
			})
		})
	}
}
