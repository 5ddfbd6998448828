package gossip

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/reach"
)

// Machines that start from one disk image have one node ID, and the pool admits only the first. A renamed machine looks the same to the
// pool for a while, so a list of members proves nothing: the holder of the ID must answer for itself.
//
// The agent asks a witness who holds its ID. The witness is a live server with another ID, or else an agent that has refused its join.
// The admitted machine is the holder at its servers, so it does not give way to a copy that calls on it.

// The pause between two searches for a holder doubles from holderLook to holderLookMax while they find none.
const holderLook, holderLookMax = 2 * time.Second, time.Minute

// AwaitIDHolder waits until a running agent with another name and another address holds this agent's node ID, and returns that agent.
// It returns false when ctx is done. It sends nothing while no such agent is suspected.
func (p *AgentPool) AwaitIDHolder(ctx context.Context) (Member, bool) {
	for searches := 0; sleep.For(ctx, sleep.Doubled(searches, holderLook, holderLookMax)); {
		witness, suspected := p.idWitness()
		if !suspected {
			searches = 0
			continue
		}
		if holder, found := p.askForIDHolder(ctx, witness); found {
			return holder, true
		}
		searches++
	}
	return Member{}, false
}

// FindIDHolder is one search of AwaitIDHolder. If suspect is valid, it also asks the agent at that address and this pool's port.
func (p *AgentPool) FindIDHolder(ctx context.Context, suspect netip.Addr) (holder Member, found bool) {
	if witness, suspected := p.idWitness(); suspected {
		holder, found = p.askForIDHolder(ctx, witness)
	}
	if own := p.Advertised(); !found && suspect.IsValid() && suspect != own.Addr() {
		return p.askForIDHolder(ctx, netip.AddrPortFrom(suspect, own.Port()))
	}
	return holder, found
}

// idWitness returns whom to ask, if there is a sign that another agent has this agent's ID. Two machines that join at the same moment
// are both let in, and then find each other among their members.
func (p *AgentPool) idWitness() (witness netip.AddrPort, suspected bool) {
	refusers, member := p.joins.WithOutcome(reach.IDTaken), p.filter.memberWithOwnID()
	if len(refusers) == 0 && member == "" {
		return witness, false
	}
	servers := slices.DeleteFunc(p.filter.reportReceivers(), func(s peer) bool { return s.name == member })
	if len(servers) > 0 {
		return servers[rand.IntN(len(servers))].at, member != ""
	}
	if len(refusers) == 0 {
		return witness, false
	}
	witness, err := netip.ParseAddrPort(refusers[rand.IntN(len(refusers))])
	return witness, err == nil
}

// memberWithOwnID returns the name of another live member that has this node's ID, or "".
func (f *memberFilter) memberWithOwnID() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := f.byID[f.id]
	if r := f.byName[name]; r == nil || r.status != StatusAlive {
		return ""
	}
	return name
}

// askForIDHolder returns the holder that a witness lists, if that agent confirms it.
func (p *AgentPool) askForIDHolder(ctx context.Context, witness netip.AddrPort) (Member, bool) {
	isHolder := func(m Member) bool {
		return m.ID == p.cfg.NodeID && m.Name != p.cfg.Name && m.AddrPort() != p.Advertised()
	}
	listed, err := p.Peek(ctx, witness)
	i := slices.IndexFunc(listed.Alive, isHolder)
	if err != nil || i < 0 {
		return Member{}, false
	}
	own, err := p.Peek(ctx, listed.Alive[i].AddrPort())
	if err != nil || !isHolder(own.Self) {
		return Member{}, false
	}
	if slices.ContainsFunc(own.Alive, func(m Member) bool { return m.Name == p.cfg.Name }) {
		// The list may be this agent's own, if its former address still leads here. Only the named agent answers a ping.
		ctx, cancel := context.WithTimeout(ctx, answerWait)
		defer cancel()
		_, err = p.PingAt(ctx, own.Self.Name, own.Self.AddrPort())
	}
	return own.Self, err == nil
}
