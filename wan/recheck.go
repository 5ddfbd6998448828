package wan

import (
	"context"
	"maps"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
)

const (
	// maxRechecks is how many calls of Recheck may wait.
	maxRechecks = 64
	// recheckTries is how often a recheck is tried, recheckPause apart. A server opens its server port before its gossip port.
	recheckTries = 5
	recheckPause = time.Second
)

// Recheck exchanges the pool's state with the member that has this server port, which may belong to a new cluster. A machine
// that was rebuilt quickly answers the probes for its former self. For minutes, the pool would not notice the change, and
// the machine would know no other datacenter.
func (p *Pool) Recheck(addr string) {
	select {
	case p.recheck <- addr:
	default: // the periodic exchange remains
	}
}

// recheckSuccessors calls Recheck for the servers of each remote datacenter whose chosen cluster is another one than in before.
// The tags of a rebuilt server can arrive with its answer to a probe, which tells that server nothing about the pool.
func (p *Pool) recheckSuccessors(members []gossip.AgentMember, before map[string]string) {
	for _, m := range members {
		dc, cluster := m.Server.Datacenter, m.Server.Cluster
		if dc != p.cfg.Identity.Datacenter && before[dc] != "" && before[dc] != cluster && p.choices.get(dc).Cluster == cluster {
			p.Recheck(m.Server.Address())
		}
	}
}

// serveRechecks serves Recheck. A call within rejoinPause after the last try at its address waits for the end of that pause.
func (p *Pool) serveRechecks(ctx context.Context) {
	tries, ended := map[string]int{}, map[string]time.Time{} // by address; tries has those that are due
	var again <-chan time.Time
	try := func(addr string) {
		maps.DeleteFunc(ended, func(_ string, at time.Time) bool { return time.Since(at) >= rejoinPause })
		if _, paused := ended[addr]; paused {
			return
		}
		if tries[addr]++; p.exchangeWith(ctx, addr) || tries[addr] == recheckTries {
			delete(tries, addr)
			ended[addr] = time.Now()
		}
	}
	for {
		select {
		case addr := <-p.recheck:
			if _, due := tries[addr]; !due {
				tries[addr] = 0
				try(addr)
			}
		case <-again:
			again = nil
			for addr := range tries {
				try(addr)
			}
		case <-ctx.Done():
			return
		}
		if again == nil && len(tries) > 0 {
			again = time.After(recheckPause)
		}
	}
}

// exchangeWith joins the live members that have a server port. It returns false if one of them did not answer.
func (p *Pool) exchangeWith(ctx context.Context, addr string) bool {
	done := true
	for _, m := range p.AgentPool.Members() {
		if m.Server == nil || m.Server.Address() != addr || m.Status != gossip.StatusAlive {
			continue
		}
		if _, err := p.Pool.Join(ctx, []string{m.AddrPort().String()}, true); err != nil {
			p.deps.Logger.Debug("could not ask a server for its cluster", zap.String("server", m.Name), zap.Error(err))
			done = false
		}
	}
	return done
}
