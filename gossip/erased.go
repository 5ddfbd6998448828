package gossip

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/sleep"
	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// This file keeps a running member in the pool after "force-leave -prune". A prune message makes serf erase the member a few
// seconds later, even if the member has refuted the message or has restarted. Serf would never add the member back: it adds members
// only when memberlist reports a join, and memberlist reports no join for a node that has stayed alive.

const (
	// answerWait is the ping timeout for a member that is about to be pruned, or that serf has already erased.
	answerWait = time.Second
	// verdictPings is how often a member that serf has erased is pinged, over two minutes. If memberlist has not declared the
	// member dead by then, the member must be answering indirect or TCP probes, and is restored.
	verdictPings = 120
)

// liveNodes wraps serf's event delegate, and keeps a copy of each node that memberlist has not declared dead.
type liveNodes struct {
	serf memberlist.EventDelegate
	size *atomic.Int64 // Pool.alive

	mu     sync.Mutex // also held during calls to serf, so that rejoin cannot race with NotifyLeave
	byName map[string]memberlist.Node
}

func (l *liveNodes) NotifyJoin(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.size.Add(1)
	l.byName[n.Name] = *n
	l.serf.NotifyJoin(n)
}

func (l *liveNodes) NotifyUpdate(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, known := l.byName[n.Name] // the local node is unknown, because it joined before this delegate was set
	l.byName[n.Name] = *n
	l.serf.NotifyUpdate(n)
	if known && (!was.Addr.Equal(n.Addr) || was.Port != n.Port) { // serf's snapshot records addresses only on joins
		l.serf.NotifyJoin(n)
	}
}

func (l *liveNodes) NotifyLeave(n *memberlist.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.size.Add(-1)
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

// rejoin repeats the join notification to serf, if the node is alive and the filter still admits it. It reports whether serf was
// notified.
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

// answers pings a member repeatedly and reports whether it answers within answerWait.
func (p *Pool) answers(m Member) bool {
	if m.Name == p.cfg.Name {
		return true
	}
	ctx, cancel := context.WithTimeout(p.ctx, answerWait)
	defer cancel()
	_, err := p.PingAt(ctx, m.Name, m.AddrPort())
	return err == nil
}

// pruneIfStopped waits as long as serf would before erasing a member, and then prunes the member if it no longer answers pings. The
// delay lets an operator prune an agent that is about to stop.
func (p *Pool) pruneIfStopped(name string) {
	if !sleep.For(p.ctx, p.cfg.Timers.BroadcastTimeout) {
		return
	}
	m, listed := p.Member(name)
	if !listed || p.answers(m) || p.usable() != nil {
		return
	}
	p.filter.pace.messagePending()
	_ = p.serf.RemoveFailedNodePrune(name) // even after a timeout, the prune message stays queued
}

// holdReaped intercepts a Reaped event for a node that memberlist still considers alive, because the event would make the leader
// deregister the node's services. It reports whether it took the event.
//
// In the background it pings the node, and restores the member if it answers. If the first attempt fails, the event is delivered
// after all, through p.erased.
func (p *Pool) holdReaped(e Event) bool {
	if e.Kind != Reaped {
		return false
	}
	name := e.Member.Name
	if _, live := p.live.where(name); !live {
		return false
	}
	return p.tasks.Go(func() {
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

// pingLive reports whether the node answers a ping within answerWait. It sends only one ping, because all members ping the node at
// the same time.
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

// restore adds an erased member back to serf's member list, and reports whether it was added.
func (p *Pool) restore(name string) bool {
	if _, listed := p.Member(name); listed || !p.live.rejoin(name, p.filter) {
		return false
	}
	p.log.Info("serf: a pruned member is still running; it is listed again", zap.String("member", name))
	p.announceJoin(name) // supersedes the prune messages that are still being gossiped
	return true
}
