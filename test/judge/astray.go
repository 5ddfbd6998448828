package judge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file has a repair that an agent may need: "consul join". The manual prescribes it if a client agent or a branch knows no
// present address of its servers (docs/reference/cluster.md, "Leaving and failing"; docs/guides/enrolment-repairs.md, "The servers have new addresses").

// astrayLimit is how long the operator waits for such an agent to return by itself.
const astrayLimit = 15 * time.Second

// noteAstray marks the client agents that may know no server any more, after a leave, a move or a new key:
//   - the last server has left, and retry_join has former addresses;
//   - the only server has moved, and the agent has left or, if it is enrolled, may have missed a new gossip key.
func (w *world) noteAstray(dc model.Datacenter) {
	servers := w.servers(dc)
	for _, c := range w.clients(dc) {
		outdated := slices.ContainsFunc(servers, func(s *machine) bool { return !slices.Contains(c.joins, s.ip) }) || w.moved[dc]
		forgotten := w.removed[dc] >= len(servers) || (len(servers) == 1 && w.departed[dc])
		missesKey := w.enrolment.rekeyedIn == w.rounds && len(servers) == 1 && servers[0].movedIn == w.rounds
		if (outdated && forgotten) || missesKey {
			w.change(func() { c.astray = true })
		}
	}
}

// noteRekeying notes a command that replaces gossip keys.
func (w *world) noteRekeying() {
	w.enrolment.rekeyedIn = w.rounds
	for dc := range w.layout.datacenters() {
		w.noteAstray(dc)
	}
}

// joinAstray gives each such agent the address of a server, unless it returns by itself.
func (w *world) joinAstray() {
	deadline := w.now() + astrayLimit
	for _, m := range w.where(func(m *machine) bool { return m.astray }) {
		server := w.servers(m.DC)[0]
		w.by(Return, deadline+patience, func() error {
			err := w.takesWrites(m)
			if err != nil && w.now() > deadline {
				_ = w.join(m, server) // the next attempt shows the outcome
			}
			return err
		})
		w.change(func() { m.astray = false })
	}
}

// joinMovedServer gives an extra machine the new address of the only server that it knows, if it cannot learn that address itself.
// A hub does not dial its branches, and a client agent that has missed a gossip key cannot read the server's gossip.
func (w *world) joinMovedServer(x *extra) {
	servers := w.servers(x.DC)
	if len(servers) > 1 || servers[0].movedIn != w.rounds || w.running(x.machine) == nil {
		return
	}
	missesKey := x.role == trust.Client && w.identityOf(x.machine).Ledger.LAN.Keys[0] != w.identityOf(servers[0]).Ledger.LAN.Keys[0]
	if x.role == trust.NewBranch || missesKey {
		w.await(func() error { return w.join(x.machine, servers[0]) })
	}
}

// join is "consul join" on m. On a server, it has -wan. An enrolled machine has a token that needs no server. Without one, the
// operator types the command at the server.
func (w *world) join(m, server *machine) error {
	pool := ""
	if m.Server {
		pool = "?wan=true"
	}
	if !w.layout.Enrolled {
		_, err := w.order(w.t.Context(), "join", server, put(mayControlAgents, "/v1/agent/join/"+m.ip+pool, nil))
		return err
	}
	path := "/v1/agent/join/" + server.ip + pool
	return w.attempt(w.t.Context(), "join", m, path, func(ctx context.Context) error {
		if reply := request(ctx, m.agent, m.agent.Identity().Secrets().ReadOnly, http.MethodPut, path, nil); reply.Code != http.StatusOK {
			return fmt.Errorf("%s at %s: %d %s", path, m, reply.Code, reply.Body)
		}
		return nil
	})
}
