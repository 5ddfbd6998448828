package judge

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"consul.internal/internal/snapfile"
)

// This file has the writes by which a step tells which of two histories a server holds, or has saved.

const registerPath = "/v1/catalog/register"

// mark is an external node that tells two histories apart. Both give it the same name, and the address of one of their servers.
type mark struct {
	*world
	node, history string
	server        *machine
}

func (w *world) newMark(history string, server *machine) mark {
	return mark{w, fmt.Sprint("mark", w.rounds), fmt.Sprintf("the %s history of round %d", history, w.rounds), server}
}

func (k mark) registration() object {
	return object{"Node": k.node, "Address": k.server.ip, "NodeMeta": object{"history": k.history}}
}

// writeMark returns a mark that a server has acknowledged.
func (w *world) writeMark(history string, server *machine) mark {
	k := w.newMark(history, server)
	w.must(server, http.MethodPut, registerPath, k.registration())
	w.note("        %s has acknowledged a write to %s", server, k.history)
	return k
}

// remove deletes the node.
func (k mark) remove() {
	k.must(k.server, http.MethodPut, "/v1/catalog/deregister", object{"Node": k.node})
}

// isAt returns an error unless some running servers have applied the mark.
func (k mark) isAt(servers ...*machine) error {
	for _, m := range servers {
		if n, found := m.agent.Store.State().Node(k.node); !found || n.Meta["history"] != k.history {
			return fmt.Errorf("%s lacks the node %s of %s, which %s has acknowledged", m, k.node, k.history, k.server)
		}
	}
	return nil
}

// isAtAllServers returns an error unless each server of the datacenter has applied the mark.
func (k mark) isAtAllServers() error { return k.isAt(k.servers(k.server.DC)...) }

// isInAllAnswers returns an error unless each agent with a valid DNS token gives the mark as its current answer.
func (k mark) isInAllAnswers() error {
	for _, m := range k.active() {
		if err := resolves(m, k.node+".node."+k.server.DC.String(), k.server); err != nil && k.isToken(m.token) {
			return err
		}
	}
	return nil
}

// collectHistory checks that a server has saved and reports the history that it has dropped (G16). The operator then moves the
// file away.
func (w *world) collectHistory(m *machine, dropped mark, acknowledged bool) {
	var saved bool
	for _, r := range m.agent.Store.Forks().Reports(w.t.Context()) {
		if r.Node != m.node {
			continue
		}
		for _, path := range r.Saved {
			w.count(&w.counts.Rare, rareGaveWay)
			saved = saved || bytes.Contains(w.readSnapshot(path), []byte(dropped.history))
			w.onDisk(os.Remove(path))
		}
	}
	if acknowledged && !saved {
		w.abort(G16, "%s has dropped a write that it had acknowledged, and reports no file that contains it", m)
	}
}

// readSnapshot returns the encoded state in a snapshot file.
func (w *world) readSnapshot(path string) (state []byte) {
	archive, err := os.ReadFile(path)
	w.onDisk(err)
	_, err = snapfile.Stream(bytes.NewReader(archive), func(r io.Reader) (err error) {
		state, err = io.ReadAll(r)
		return err
	})
	if err != nil {
		w.abort(G16, "the saved history %s is no valid snapshot: %v", filepath.Base(path), err)
	}
	return state
}
