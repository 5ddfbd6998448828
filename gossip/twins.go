package gossip

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"consul.internal/internal/sleep"
)

// Two processes that claim one member's name are twins, such as a machine and its clone. With the same node ID, each takes the
// name back as soon as it hears of the other, so the member moves between two addresses every few seconds. With different IDs the
// first keeps the name, and the second claims it on each join attempt. A single claim may just mean a moved or replaced machine, so twins
// are reported only after twinClaims claims that concern the same two addresses.
const (
	twinClaims = 3
	// A contest ends moveSilence after the last move, or joinSilence after the last refused claim. The latter is longer than the
	// default of retry_interval.
	moveSilence, joinSilence = 20 * time.Second, 45 * time.Second
)

// Twins are two processes that claim the name of one member.
type Twins struct {
	Name      string
	Addresses [2]netip.AddrPort // in ascending order
}

// contest counts the claims on a member's name.
type contest struct {
	addresses [2]netip.AddrPort
	holder    string // the node ID of the member
	claims    int
	ends      time.Time
}

// noteClaim records that the process at claimant has claimed the name of a member. The caller holds f.mu.
func (f *memberFilter) noteClaim(holder Member, claimant netip.AddrPort, silence time.Duration) {
	if f.byName[holder.Name] == nil && holder.Name != f.name { // drop ends the contests of members only
		return
	}
	addresses := [2]netip.AddrPort{holder.AddrPort(), claimant}
	slices.SortFunc(addresses[:], netip.AddrPort.Compare)
	c := f.contests[holder.Name]
	if c.addresses != addresses || c.holder != holder.ID || time.Now().After(c.ends) {
		c = contest{addresses: addresses, holder: holder.ID}
	}
	c.claims, c.ends = c.claims+1, time.Now().Add(silence)
	f.contests[holder.Name] = c
}

// noteOwnName records that gossip lists this node at another address. That may be old gossip about an earlier run, so it counts as a
// claim only if the start time there is later than this node's, or is still advancing. The first test alone is not enough: this node
// may hear of its twin only in the exchanges that follow its own announcements. The caller holds f.mu.
func (f *memberFilter) noteOwnName(self Member, ownStart int64, at netip.AddrPort, start int64) {
	if f.elsewhere != at {
		f.elsewhere, f.elsewhereStart = at, start
	}
	if start > ownStart || start > f.elsewhereStart {
		f.twin = at
		f.noteClaim(self, at, moveSilence)
	}
	f.elsewhereStart = max(f.elsewhereStart, start)
}

// Twins returns the members, this one included, whose names are claimed by two running processes, sorted by name.
func (p *Pool) Twins() (all []Twins) {
	f := p.filter
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, c := range f.contests {
		r := f.byName[name]
		holds := name == f.name || (r.id == c.holder && r.status == StatusAlive)
		if c.claims >= twinClaims && time.Now().Before(c.ends) && holds {
			all = append(all, Twins{name, c.addresses})
		}
	}
	slices.SortFunc(all, func(a, b Twins) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// deferToOriginal returns when this node is not, or no longer, a possible copy. A copy first shows its claim to the other holder of
// its name, which then takes the name back. Gossip would not tell it, because the members send to the copy's address.
func (p *Pool) deferToOriginal() {
	if p.mayBeCopy == nil || !p.mayBeCopy() {
		return
	}
	p.filter.mu.Lock()
	original := p.filter.elsewhere
	p.filter.mu.Unlock()
	p.tasks.Go(func() { p.exchangeWith(original) })
	for p.mayBeCopy() {
		if !sleep.For(p.ctx, time.Second) {
			return
		}
	}
}

// YieldToTwin gives up this node's name if a twin with the same node ID is running, and returns the twin's address.
// In that case the caller must not leave the pool, because the leave would apply to the twin.
func (p *Pool) YieldToTwin() (twin netip.AddrPort, ok bool) {
	p.filter.mu.Lock()
	twin = p.filter.twin
	p.filter.mu.Unlock()
	if !twin.IsValid() || p.usable() != nil {
		return twin, false
	}
	ctx, cancel := context.WithTimeout(p.ctx, answerWait)
	defer cancel()
	if _, err := p.PingAt(ctx, p.cfg.Name, twin); err != nil {
		return twin, false
	}
	p.left.Store(true)
	// The twin takes the name back when it hears of this node's last claim.
	p.tasks.Go(func() { p.exchangeWith(twin) })
	return twin, true
}
