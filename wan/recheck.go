package wan

import (
	"context"
	"maps"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
)

const (
	// maxRechecks is the capacity of the queue of Recheck requests.
	maxRechecks = 64
	// recheckTries is the maximum number of attempts per Recheck, recheckPause apart. Retries are needed because a starting server
	// opens its server port before its gossip port.
	recheckTries = 5
	recheckPause = time.Second
)

// Recheck schedules a gossip state exchange with the member whose server port is at addr, because that member may now belong to a
// new cluster. A machine that is rebuilt quickly answers the probes meant for the old server. Without the exchange, the pool would
// not notice the change for minutes, and the rebuilt server would not learn of other datacenters.
func (p *Pool) Recheck(addr string) {
	select {
	case p.recheck <- addr:
	default: // the queue is full; rely on the periodic state exchange
	}
}

// recheckSuccessors calls Recheck for the servers of each newly chosen remote cluster. The map before holds each datacenter's
// previous cluster. The state exchange is needed because this server may have learned of a rebuilt server from a probe reply alone,
// which leaves the rebuilt server unaware of the pool.
func (p *Pool) recheckSuccessors(members []gossip.AgentMember, before map[string]string) {
	for _, m := range members {
		dc, cluster := m.Server.Datacenter, m.Server.Cluster
		if dc != p.cfg.Identity.Datacenter && before[dc] != "" && before[dc] != cluster && p.choices.get(dc).Cluster == cluster {
			p.Recheck(m.Server.Address())
		}
	}
}

// serveRechecks processes the requests that Recheck queues. A repeated request for an address is delayed until rejoinPause after
// the previous request ended.
func (p *Pool) serveRechecks(ctx context.Context) {
	tries, ended := map[string]int{}, map[string]time.Time{} // by address; tries holds the pending requests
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

// exchangeWith joins the live members whose server port is at addr. It returns false if any of them did not answer itself.
func (p *Pool) exchangeWith(ctx context.Context, addr string) bool {
	done := true
	for _, m := range p.AgentPool.Members() {
		if m.Server == nil || m.Server.Address() != addr || m.Status != gossip.StatusAlive {
			continue
		}
		if !p.Recognizes(ctx, gossip.Remembered{Name: m.Name, At: m.AddrPort()}) {
			done = false
		} else if _, err := p.Pool.Join(ctx, []string{m.AddrPort().String()}, true); err != nil {
			p.deps.Logger.Debug("could not ask a server for its cluster", zap.String("server", m.Name), zap.Error(err))
			done = false
		}
	}
	return done
}
