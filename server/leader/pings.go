package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// pingTick is how often the leader asks the servers to ping the nodes that are due.
	pingTick = 100 * time.Millisecond
	// pingEvery is how long after an answer a node is pinged again.
	pingEvery = 500 * time.Millisecond
	// pingWait is how long an agent has to answer its first ping. It allows for two calls from the leader to the agent's server.
	pingWait = 500 * time.Millisecond
	// pingSilence is how long a node that gossip does not reach stays passing without answering a ping. It is short enough for a
	// dead node to leave DNS within two seconds.
	pingSilence = 1500 * time.Millisecond
	// pingTimeout bounds a call to a server.
	pingTimeout = time.Second
	// A node that has been unresponsive for longSilence is pinged only once per slowPing.
	longSilence, slowPing = 10 * time.Second, time.Second
	// An agent that loses its server gets moveWait, plus movePerNode per watched node, to connect to another server. Agents spread
	// their reconnects over movePerNode per member.
	moveWait, movePerNode = 2 * time.Second, 2 * time.Millisecond
)

// watchedNode is a node that the servers ping, because gossip does not reach it or because it is recovering from an outage.
type watchedNode struct {
	Member
	since     time.Time // when watching began; earlier answers are ignored
	heard     time.Time // time of the last answer; zero if there is none
	by        string    // ID of the server that received the last answer
	synced    bool      // the catalog has the current status of the agent's checks
	kept      bool      // the node is passing only because it answers pings
	probed    time.Time // when gossip last failed to reach the kept node
	returning time.Time // when the critical node began to respond again; zero if it has not
	pass      int       // number of the last reconciliation that needed the entry; 0 if only checkSuspect needs it
}

func (w watchedNode) answers() bool { return !w.heard.IsZero() && time.Since(w.heard) < pingSilence }

// pings tracks which watched nodes answer the pings of any server. In a healthy cluster it is empty and idle. The zero value is
// ready for use.
type pings struct {
	mu      sync.Mutex
	nodes   map[string]*watchedNode // by folded name
	replied map[string]time.Time    // when each server last replied, by node ID
	asking  map[string]bool         // servers with a call in progress
	pass    int                     // counts reconciliations
	added   chan struct{}           // signals a new entry; nil until Run
	news    chan struct{}           // signals an answer that a reconciliation must act on; nil until Run
}

// watch starts pinging a member. If reconciling is set, the entry lasts as long as every reconciliation calls watch for it again.
// Otherwise it lasts until endSuspicion.
func (p *pings) watch(m Member, reconciling bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = map[string]*watchedNode{}
	}
	w := p.nodes[catalog.Fold(m.Name)]
	if w == nil || w.ID != m.ID {
		w = &watchedNode{Member: m, since: time.Now()}
		p.nodes[catalog.Fold(m.Name)] = w
		notify.Signal(p.added)
	}
	if reconciling {
		w.Member, w.pass = m, p.pass+1
	}
}

// update changes the entry of a member, if there is one, and returns a copy of it.
func (p *pings) update(m Member, change func(*watchedNode)) watchedNode {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.nodes[catalog.Fold(m.Name)]
	if w == nil || (m.ID != "" && w.ID != m.ID) {
		return watchedNode{}
	}
	change(w)
	return *w
}

// of returns a copy of a member's entry, which is zero if it is not watched.
func (p *pings) of(m Member) watchedNode { return p.update(m, func(*watchedNode) {}) }

// endSuspicion stops pinging a suspect, unless a reconciliation also watches it.
func (p *pings) endSuspicion(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.nodes[catalog.Fold(name)]; w != nil && w.pass == 0 {
		delete(p.nodes, catalog.Fold(name))
	}
}

// endPass ends a reconciliation. It forgets the nodes for which the reconciliation did not call watch, except those being probed.
func (p *pings) endPass(probing map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pass++
	for name, w := range p.nodes {
		switch {
		case w.pass >= p.pass:
		case probing[w.Name]:
			w.pass = 0
		default:
			delete(p.nodes, name)
		}
	}
}

// moveTime returns how long agents may take to reach another server. mu must be held.
func (p *pings) moveTime() time.Duration { return moveWait + time.Duration(len(p.nodes))*movePerNode }

// withinMove reports whether agents that lost their server at the given time may still be reconnecting.
func (p *pings) withinMove(lost time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(lost) < p.moveTime()
}

// mayMove reports whether a node's agent may be switching from an unresponsive server to another server. For the servers in
// longGone, whose agents have had their time, it also requires evidence that gossip misses live members: some other watched node
// must answer pings. A machine that dies together with a server therefore stays in DNS for no more than that time on this account.
func (p *pings) mayMove(w watchedNode, servers map[string]rpc.Caller, longGone []string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var silent, recent bool
	for id := range servers {
		if id != w.ID && p.replied[id].Before(w.since) {
			silent, recent = true, recent || !slices.Contains(longGone, id)
		}
	}
	if !silent || time.Since(w.since) >= pingWait+p.moveTime() {
		return false
	}
	for _, other := range p.nodes {
		if other.kept || other.answers() {
			return true
		}
	}
	return recent
}

// timeLeft returns how long a kept node still has to answer a ping. mu must be held.
func (p *pings) timeLeft(w *watchedNode) time.Duration {
	left := pingSilence - time.Since(w.heard)
	if w.by != w.ID && time.Since(p.replied[w.by]) > pingEvery {
		left += p.moveTime() // the node's server is unresponsive too, so allow time to reconnect
	}
	return left
}

// overdue reports whether a member is kept and has not answered a ping in time.
func (p *pings) overdue(m Member) (over bool) {
	p.update(m, func(w *watchedNode) { over = w.kept && p.timeLeft(w) <= 0 })
	return over
}

// due returns the nodes to ping now and the delay until the next call. late lists the nodes that are passing only through pings and
// are about to time out. Nodes that have been unresponsive for longSilence are pinged only if all is true.
func (p *pings) due(all bool) (ask []rpc.PingNode, late []Member, next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.nodes {
		silence := min(time.Since(w.heard), time.Since(w.since))
		if w.kept && p.timeLeft(w) <= pingWait { // use the remaining time for a last gossip probe
			late = append(late, w.Member)
		}
		often := w.kept || silence < longSilence || !w.returning.IsZero()
		if often {
			next = pingTick
		} else if next == 0 {
			next = slowPing
		}
		fresh := time.Since(w.heard) < pingEvery && (w.synced || w.returning.IsZero())
		if (often || all) && !fresh && len(ask) < rpc.MaxPings {
			ask = append(ask, rpc.PingNode{Name: w.Name, ID: w.ID})
		}
	}
	return ask, late, next
}

// begin reserves a call to a server, and returns false if one is already in progress. The limit is per server, so that a hung
// server does not delay the others.
func (p *pings) begin(server string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asking[server] {
		return false
	}
	if p.asking == nil {
		p.asking, p.replied = map[string]bool{}, map[string]time.Time{}
	}
	p.asking[server] = true
	return true
}

// ask has a server ping nodes, and records the answers. The caller must have reserved the call with begin.
func (p *pings) ask(ctx context.Context, server string, caller rpc.Caller, nodes []rpc.PingNode) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	began := time.Now()
	out, err := rpc.Call(ctx, caller, rpc.PoolPing, &rpc.PingRequest{Nodes: nodes})
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.asking, server)
	if err == nil {
		p.replied[server] = time.Now()
	}
	if err != nil {
		return
	}
	for _, a := range out.Answers {
		if a.Node < 0 || a.Node >= len(nodes) {
			continue
		}
		w, at := p.nodes[catalog.Fold(nodes[a.Node].Name)], began.Add(-max(a.Age, 0))
		if w == nil || w.ID != nodes[a.Node].ID || at.Before(w.since) || !at.After(w.heard) {
			continue
		}
		improved := !w.answers() || (a.Synced && !w.synced)
		if w.pass > 0 && !w.kept && improved {
			notify.Signal(p.news)
		}
		w.heard, w.by, w.synced = at, server, a.Synced
	}
}
