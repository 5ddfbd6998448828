package lan

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"consul.internal/gossip"
)

const (
	// maxStrays is above the largest pool of the sizing page.
	maxStrays = 1 << 14
	// strayMemory equals the default time for which a pool lists a failed member.
	strayMemory = 72 * time.Hour
)

// strays records the client agents of other clusters that a server has heard of. After a rebuild, these are the agents that the
// snapshot lacks. The first agents that follow bring their former members along, and nothing else knows their addresses.
type strays struct {
	mu   sync.Mutex
	seen map[netip.AddrPort]time.Time
}

func (s *strays) note(m gossip.Member, isAdmitted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case isAdmitted:
		delete(s.seen, m.AddrPort())
	case s.seen == nil:
		s.seen = map[netip.AddrPort]time.Time{m.AddrPort(): time.Now()}
	case len(s.seen) < maxStrays:
		s.seen[m.AddrPort()] = time.Now()
	}
}

// admits is gossip.Deps.Belongs.
func (p *Pool) admits(m gossip.Member, isMember bool) bool {
	isAdmitted := p.home.admits(m, isMember)
	if p.cfg.Identity.Server && !m.IsServer() {
		p.strays.note(m, isAdmitted)
	}
	return isAdmitted
}

// Strays returns the gossip addresses of the client agents that this server has refused because they belong to another cluster.
func (p *Pool) Strays() []netip.AddrPort {
	s := &p.strays
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.seen, func(_ netip.AddrPort, at time.Time) bool { return time.Since(at) > strayMemory })
	return slices.SortedFunc(maps.Keys(s.seen), netip.AddrPort.Compare)
}
