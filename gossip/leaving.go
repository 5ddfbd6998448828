package gossip

import (
	"strconv"
	"time"

	"consul.internal/internal/sleep"
	"go.uber.org/zap"
)

// serf applies a leave from before a member's restart if its Lamport time is above that of the new join. The member
// refutes only a leave that it receives, so it can stay leaving for good (hashicorp/serf issue 662). The leader would
// never register it, and no agent would use it as a server. This file makes such a member alive again.

const (
	// leavingPause is the time between checks of the leaving members. A real leave usually ends sooner.
	leavingPause = 3 * time.Second
	// reviveChecks is the number of checks between attempts to revive a member. A member that really leaves has stopped by then.
	reviveChecks = 10
)

// watchLeaving checks the members after each leave message, and then for as long as one is leaving.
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

// checkLeaving handles the members that were leaving at the last check too. It returns the members that are leaving now,
// each with the number of checks that have found it so.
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
			p.run(func() { p.revive(m.Name) })
		}
	}
	return now
}

// sendLeave sends a member a leave in its own name. The member refutes it, unless it really leaves.
func (p *Pool) sendLeave(m Member) {
	leave, err := p.newIntent(msgLeave, m.Name)
	if err == nil {
		err = p.prober.send(peer{m.Name, m.AddrPort()}, leave)
	}
	if err != nil {
		p.log.Debug("serf: could not tell a member that it is listed as leaving", zap.String("member", m.Name), zap.Error(err))
	}
}

// revive announces a join on behalf of a leaving member, unless that member has stopped. It helps if the packets of
// sendLeave are lost.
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

// announceJoin gossips a join message in a member's name.
func (p *Pool) announceJoin(name string) {
	join, err := p.newIntent(msgJoin, name)
	if err != nil {
		p.log.Error("bug: could not encode a join message", zap.Error(err))
		return
	}
	p.delegate.NotifyMsg(join)
}

// newIntent returns a join or leave message in a member's name. It is later than every one that this member has seen.
func (p *Pool) newIntent(kind byte, name string) ([]byte, error) {
	now, _ := strconv.ParseUint(p.serf.Stats()["member_time"], 10, 64) // serf formats it from a number
	return encode(kind, intent{LTime: now, Node: name})
}
