package judge

import (
	"context"
	"fmt"
	"net/http"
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
func (w *world) order(ctx context.Context, name string, m *machine, c call) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	w.note("COMMAND %s at %s: %s", name, m, c.path)
	if c.path == promotePath || c.path == snapshotPath {
		w.noteJump(m.DC)
	}
	reply, err := w.send(ctx, m, c)
	if err != nil {
		w.note("        %s has failed: %s", name, strings.TrimSpace(err.Error()))
		w.count(&w.counts.Commands, name+", failed")
		return nil, err
	}
	w.note("        %s has succeeded", name)
	w.count(&w.counts.Commands, name)
	return reply, nil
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
	w.meanwhile("reload", w.anyRunning(w.anyDatacenter()), put(mayControlAgents, "/v1/agent/reload", nil))
}

func (w *world) flush() {
	w.meanwhile("dns flush -all", w.anyRunning(w.anyDatacenter()), put(mayOperate, "/v1/operator/dns/flush", nil))
}

// restore puts the last backup into a running datacenter.
func (w *world) restore() {
	dc := w.anyDatacenter()
	w.ledger.restored[dc] = true
	w.meanwhile("restore", w.anyRunning(dc), put(mayAll, snapshotPath, w.backups[dc]))
}

// left lets an agent leave. The undo starts it again with its data.
func (w *world) left() undo {
	m, gone := w.anyMachine(), make(chan struct{})
	if m.busy || !w.mayRemove(m) {
		return nil
	}
	leave := func(m *machine) {
		w.change(func() {
			m.departing = true
			if w.removed[m.DC] >= len(w.servers(m.DC)) { // a datacenter ends with the leave of its last server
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
		w.start(m)
	})
}

func (m *machine) id() string {
	return fmt.Sprintf("00000000-0000-4000-8000-%06d%06d", m.disks, m.index+1)
}
