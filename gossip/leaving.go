package gossip

import (
	"strconv"
	"time"

	"consul.internal/internal/sleep"
	"go.uber.org/zap"
)

// This file revives running members that are stuck in the status leaving (hashicorp/serf issue 662). Serf applies a leave message
// from before a member's restart if the message's Lamport time is higher than the new join's. A member refutes only the leave
// messages that it receives, so it can stay in this status forever. The leader would never register the member, and no agent would
// use it as a server.

const (
	// leavingPause is the time between checks of the leaving members. A real leave usually ends sooner.
	leavingPause = 3 * time.Second
	// reviveChecks is the number of checks between attempts to revive a leaving member. A member that is really leaving stops
	// before the first attempt.
	reviveChecks = 10
)

// watchLeaving calls checkLeaving after a leave message, and repeats it every leavingPause while any member is leaving.
func (p *Pool) watchLeaving() {
	var leaving map[string]int
	for {
		if len(leaving) == 0 {
			select {
			case <-p.leaves:
			case <-p.ctx.Done():
				return
			}
		}
		leaving = p.checkLeaving(leaving)
		if !sleep.For(p.ctx, leavingPause) {
			return
		}
	}
}

// checkLeaving tries to revive the members that have been leaving since the previous check. It returns, for each leaving member,
// the number of consecutive checks in that status. The before argument is the previous result.
func (p *Pool) checkLeaving(before map[string]int) map[string]int {
	now := map[string]int{}
	for _, m := range p.serfMembers() {
		if Status(m.Status) != StatusLeaving || p.left.Load() {
			continue
		}
		checks := before[m.Name]
		now[m.Name] = checks + 1
		if checks == 0 {
			continue
		}
		p.sendLeave(fromSerf(m))
		if checks%reviveChecks == 0 {
			p.tasks.Go(func() { p.revive(m.Name) })
		}
	}
	return now
}

// sendLeave sends m a leave message about m itself. If m is not really leaving, it refutes the message.
func (p *Pool) sendLeave(m Member) {
	leave, err := p.newIntent(msgLeave, m.Name)
	if err == nil {
		err = p.prober.send(peer{m.Name, m.AddrPort()}, leave)
	}
	if err != nil {
		p.log.Debug("serf: could not tell a member that it is listed as leaving", zap.String("member", m.Name), zap.Error(err))
	}
}

// revive announces a join on behalf of a member that is listed as leaving but still answers probes. It is the fallback in case the
// packets of sendLeave are lost.
func (p *Pool) revive(name string) {
	if p.prober.unresponsive(p.ctx, name) || p.ctx.Err() != nil {
		return
	}
	if m, _ := p.Member(name); m.Status != StatusLeaving {
		return
	}
	p.log.Info("serf: a member that was listed as leaving still runs; it is listed as alive", zap.String("member", name))
	p.announceJoin(name)
}

// announceJoin gossips a join message on behalf of the named member.
func (p *Pool) announceJoin(name string) {
	join, err := p.newIntent(msgJoin, name)
	if err != nil {
		p.log.Error("bug: could not encode a join message", zap.Error(err))
		return
	}
	p.delegate.NotifyMsg(join)
}

// newIntent returns a join or leave message on behalf of the named member. Its Lamport time is later than that of every join or
// leave that this agent has seen.
func (p *Pool) newIntent(kind byte, name string) ([]byte, error) {
	now, _ := strconv.ParseUint(p.serf.Stats()["member_time"], 10, 64) // cannot fail: the value is always a number
	return encode(kind, intent{LTime: now, Node: name})
}
