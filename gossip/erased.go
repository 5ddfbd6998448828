package gossip

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// An order to prune makes serf erase a member some seconds later, even if that member has refuted the order or has restarted.
// serf adds a member only when memberlist reports a join, and memberlist reports none for a node that stays alive. This file
// keeps such a member in the pool.

const (
	// answerWait is how long a member that is to be pruned, or has been erased, gets to answer a ping.
	answerWait = time.Second
	// verdictPings is how many unanswered pings memberlist gets to declare an erased member dead. A member that is still alive
	// after these two minutes answers memberlist's probes through other members or over TCP.
	verdictPings = 120
)

// liveNodes wraps serf's event delegate, and keeps a copy of each node that memberlist has not declared dead.
type liveNodes struct {
	serf memberlist.EventDelegate

	mu     sync.Mutex // also held during calls to serf, so that rejoin cannot overtake a node's death
	byName map[string]memberlist.Node
}

// NotifyJoin implements memberlist.EventDelegate.
func (l *liveNodes) NotifyJoin(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byName[n.Name] = *n
	l.serf.NotifyJoin(n)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (l *liveNodes) NotifyUpdate(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, known := l.byName[n.Name] // the own node has joined before this delegate was set
	l.byName[n.Name] = *n
	l.serf.NotifyUpdate(n)
	if known && (!was.Addr.Equal(n.Addr) || was.Port != n.Port) { // serf's snapshot takes an address only from a join
		l.serf.NotifyJoin(n)
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (l *liveNodes) NotifyLeave(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byName, n.Name)
	l.serf.NotifyLeave(n)
}

// where returns the address of a live node.
func (l *liveNodes) where(name string) (netip.AddrPort, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, live := l.byName[name]
	return netip.AddrPortFrom(toAddr(n.Addr), n.Port), live
}

// rejoin tells serf again that a live node has joined, if the filter still admits it. It reports whether it did.
func (l *liveNodes) rejoin(name string, filter *memberFilter) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, live := l.byName[name]
	if !live || filter.NotifyAlive(&n) != nil {
		return false
	}
	l.serf.NotifyJoin(&n)
	return true
}

// answers reports whether a member answers one of many pings within answerWait.
func (p *Pool) answers(m Member) bool {
	if m.Name == p.cfg.Name {
		return true
	}
	ctx, cancel := context.WithTimeout(p.ctx, answerWait)
	defer cancel()
	_, err := p.PingAt(ctx, m.Name, m.AddrPort())
	return err == nil
}

// pruneIfStopped waits as long as serf would, and then prunes a member unless it still answers. An agent may thus be pruned
// just before it stops.
func (p *Pool) pruneIfStopped(name string) {
	if !sleep.For(p.ctx, p.cfg.Timers.BroadcastTimeout) {
		return
	}
	m, listed := p.Member(name)
	if !listed || p.answers(m) || p.usable() != nil {
		return
	}
	p.filter.pace.messagePending()
	_ = p.serf.RemoveFailedNodePrune(name) // after a timeout, the order is still queued
}

// holdReaped reports whether an event says that serf has erased a live node. It then restores the member if that runs. The
// event is passed to p.erased only if the first ping does not restore it, because the leader would deregister its services.
func (p *Pool) holdReaped(e Event) bool {
	if e.Kind != Reaped {
		return false
	}
	name := e.Member.Name
	if _, live := p.live.where(name); !live {
		return false
	}
	return p.run(func() {
		if p.pingLive(name) && p.restore(name) {
			return
		}
		select {
		case p.erased <- e:
		case <-p.ctx.Done():
			return
		}
		for range verdictPings {
			if _, live := p.live.where(name); !live || p.ctx.Err() != nil {
				return
			}
			if p.pingLive(name) {
				break
			}
		}
		p.restore(name)
	})
}

// pingLive sends a single ping, since all members do so at once. It reports whether the node answers within answerWait.
func (p *Pool) pingLive(name string) bool {
	answered := make(chan time.Duration, 1)
	if at, live := p.live.where(name); live {
		p.prober.startPing(name, at, answered)
	}
	select {
	case <-answered:
		return true
	case <-time.After(answerWait):
	case <-p.ctx.Done():
	}
	return false
}

// restore lists an erased member again, and reports whether it did.
func (p *Pool) restore(name string) bool {
	if _, listed := p.Member(name); listed || !p.live.rejoin(name, p.filter) {
		return false
	}
	p.log.Info("serf: a member that was pruned still runs; it is listed again", zap.String("member", name))
	p.announceJoin(name) // outdates the copies of the order that still circulate
	return true
}
