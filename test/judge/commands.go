package judge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// This file has the commands that an operator gives during faults.

// commandLimit is how long the operator waits for a command.
const commandLimit = 20 * time.Second

// call is a request with the rights that it needs.
type call struct {
	rights       rights
	method, path string
	body         any // see request
}

func put(r rights, path string, body any) call { return call{r, http.MethodPut, path, body} }
func remove(r rights, path string) call        { return call{r, http.MethodDelete, path, nil} }

// order gives a command, counts it under a name, and writes it into the timeline.
func (w *world) order(ctx context.Context, name string, m *machine, c call) (reply []byte, err error) {
	if c.path == promotePath || c.path == snapshotPath {
		w.noteJump(m.DC)
	}
	err = w.attempt(ctx, name, m, c.path, func(ctx context.Context) (err error) {
		reply, err = w.send(ctx, m, c)
		return err
	})
	return reply, err
}

// attempt is order for a command of any number of requests.
func (w *world) attempt(ctx context.Context, name string, m *machine, detail string, run func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	w.note("COMMAND %s at %s: %s", name, m, detail)
	if err := run(ctx); err != nil {
		w.note("        %s has failed: %s", name, strings.TrimSpace(err.Error()))
		w.count(&w.counts.Commands, name+", failed")
		return err
	}
	w.note("        %s has succeeded", name)
	w.count(&w.counts.Commands, name)
	return nil
}

// insist repeats a command until it succeeds.
func (w *world) insist(name string, m *machine, c call) (reply []byte) {
	w.await(func() (err error) {
		if reply, err = w.order(w.t.Context(), name, m, c); err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
	return reply
}

// meanwhile gives a command while the round goes on. It may fail: the promises hold either way.
func (w *world) meanwhile(name string, m *machine, c call) {
	w.commands.Go(func() { _, _ = w.order(w.t.Context(), name, m, c) })
}

func transferTo(m *machine) call {
	return call{mayOperate, http.MethodPost, "/v1/operator/raft/transfer-leader?id=" + m.id(), nil}
}

// transferLeader names a server, which is one that another fault has hit in half of the cases.
func (w *world) transferLeader() {
	dc := w.anyLarge()
	to := pick(w.random, w.servers(dc))
	if hit := w.where(func(m *machine) bool { return m.DC == dc && m.Server && m.busy }); len(hit) > 0 && w.random.IntN(2) == 0 {
		to = pick(w.random, hit)
	}
	w.meanwhile("transfer-leader", w.anyRunning(dc), transferTo(to))
}

// forceLeave names any agent, also one that runs.
func (w *world) forceLeave() {
	m := w.anyMachine()
	if !w.mayRemove(m) {
		return
	}
	path := "/v1/agent/force-leave/" + m.node + pick(w.random, []string{"", "?prune"})
	w.meanwhile("force-leave", w.anyRunning(m.DC), put(mayOperate, path, nil))
}

func (w *world) reload() {
	m := w.anyRunning(w.anyDatacenter())
	if m.busy && !m.Server { // it may be about to move
		return
	}
	m.awaitsRestart = m.awaitsRestart || !slices.Equal(w.arguments(m), m.args)
	w.meanwhile("reload", m, put(mayControlAgents, "/v1/agent/reload", nil))
}

func (w *world) flush() {
	w.meanwhile("dns flush -all", w.anyRunning(w.anyDatacenter()), put(mayOperate, "/v1/operator/dns/flush", nil))
}

// restore puts the last backup into a running datacenter.
func (w *world) restore() {
	dc := w.anyDatacenter()
	w.change(func() { w.ledger.restored[dc] = true })
	w.meanwhile("restore", w.anyRunning(dc), put(mayAll, snapshotPath, w.backups[dc]))
}

// left lets an agent leave. The undo starts it again with its data.
func (w *world) left() undo { return w.leave(w.anyMachine()) }

func (w *world) leave(m *machine) undo {
	gone := make(chan struct{})
	if m.busy || !w.mayRemove(m) {
		return nil
	}
	w.departed[m.DC] = true
	w.noteAstray(m.DC)
	leave := func(m *machine) {
		stays := m.Server && len(w.servers(m.DC)) == 1 && m.agent.Pools.Others() > 0
		w.change(func() {
			m.departing = true
			if w.removed[m.DC] >= len(w.servers(m.DC)) && !stays { // a datacenter can end with the leave of its last server
				w.forgotten[m.DC], w.mayReturn[m.DC] = true, true
			}
		})
		w.commands.Go(func() {
			defer close(gone)
			_, _ = w.order(w.t.Context(), "leave", m, put(mayControlAgents, "/v1/agent/leave", nil)) // the operator then stops it
			w.kill(m, false)
		})
	}
	return w.take("agent leaves", []*machine{m}, leave, func(m *machine) {
		<-gone
		if !m.Server {
			w.change(func() { m.unannounced = w.gossipIsCut(m) })
		}
		w.start(m)
	})
}

// grow shrinks a datacenter to one server, and adds two empty ones during a fault (docs/guides/cluster-by-hand.md, "From one server to three").
func (w *world) grow() {
	servers := w.shuffledServers() // at the end of the round, each of them must be able to lead
	first := servers[0]
	leave := func(m *machine) {
		w.change(func() { m.departing = true })
		w.insist("leave", m, put(mayControlAgents, "/v1/agent/leave", nil))
		w.kill(m, false)
		w.erase(m)
	}
	second, third := w.take("server removed", servers[1:2], leave, w.start), w.take("server removed", servers[2:], leave, w.start)
	w.by(G11, w.now()+recoveryLimit, func() error {
		if !first.isAlone() {
			return fmt.Errorf("%s still has raft peers, although they have left", first)
		}
		return w.takesWrites(first)
	})
	w.sleep(1, 5)
	w.takeImages(first.DC)
	if w.random.IntN(2) == 0 { // the manual restarts it for its new configuration
		w.killed("server", first)()
	}
	var end undo
	for _, step := range slices.Insert([]undo{second, third}, w.random.IntN(3), func() { end = w.anyFault() }) {
		step()
		w.sleep(0, pick(w.random, []time.Duration{1, 12})) // a new server gets its vote after 10 s
	}
	end()
}

// isAlone reports whether a running server is the only one in its raft configuration.
func (m *machine) isAlone() bool {
	peers, _ := m.agent.Store.Peers() // none if the server has no raft data
	return len(peers) == 1
}

// votesAlone reports whether a running server has no other voter.
func (m *machine) votesAlone() bool { return slices.Equal(m.voters(), []string{m.id()}) }

// voters returns the IDs of the voters in the raft configuration of a running server.
func (m *machine) voters() (ids []string) {
	_, servers, _ := m.agent.Store.Members().Servers(context.Background()) // as in isAlone
	for _, s := range servers {
		if s.Suffrage.String() == "Voter" {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

func (m *machine) id() string {
	return fmt.Sprintf("00000000-0000-4000-8000-%06d%06d", m.disks, m.index+1)
}
