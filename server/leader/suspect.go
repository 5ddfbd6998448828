package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/model/catalog"
	"go.uber.org/zap"
)

// silentPause is the interval between checks for servers that do not answer raft's heartbeats.
const silentPause = time.Second

// watchSuspects probes suspected members concurrently until ctx is done. An unresponsive member is
// marked critical seconds before the pool declares it failed: gossip probes rarely and must avoid
// false positives, whereas the leader probes often, both directly and through other agents.
func (r *Reconciler) watchSuspects(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	tick := time.NewTicker(silentPause)
	defer tick.Stop()
	for {
		var name string
		select {
		case <-tick.C:
			r.suspectSilent()
			continue
		case name = <-r.Suspects:
		case name = <-r.spread:
		case <-ctx.Done():
			return
		}
		if r.pings.of(Member{Name: name}).kept || !r.startProbing(name) {
			continue // safe to skip: a member that stays unresponsive is suspected again
		}
		wg.Go(func() {
			defer r.stopProbing(name)
			defer r.pings.endSuspicion(name)
			r.checkSuspect(ctx, name)
		})
	}
}

// suspectSilent triggers probes of the servers that miss raft heartbeats but that the pool considers alive. After a partition,
// gossip probes so rarely that it can take over 10 s to suspect them.
func (r *Reconciler) suspectSilent() {
	silent := r.Silent(0)
	if len(silent) == 0 {
		return
	}
	for _, m := range r.Members() {
		if m.Status == Alive && slices.Contains(silent, m.ID) {
			select {
			case r.spread <- m.Name:
			default:
			}
		}
	}
}

// startProbing claims a probe slot for a member. It returns false if the member is already being
// probed or no slot is free.
func (r *Reconciler) startProbing(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.probing[name] || len(r.probing) >= maxProbes {
		return false
	}
	if r.probing == nil {
		r.probing = map[string]bool{}
	}
	r.probing[name] = true
	return true
}

func (r *Reconciler) stopProbing(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.probing, name)
}

func (r *Reconciler) isProbing(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.probing[name]
}

// checkSuspect marks an unresponsive member critical. If the member recovers before the pool
// notices the failure, no gossip event follows, so checkSuspect also marks it passing again.
func (r *Reconciler) checkSuspect(ctx context.Context, name string) {
	if node, _, err := r.lookup(ctx, name); err == nil && node != nil {
		// Ping in parallel with the gossip probes, so that pinging does not keep a dead node in DNS longer.
		r.pings.watch(Member{ID: node.ID, Name: name}, false)
	}
	began := time.Now()
	probed, _ := r.aliveMember(name)
	if !r.Unresponsive(ctx, name) || ctx.Err() != nil {
		if time.Since(began) >= pingTick && ctx.Err() == nil {
			r.keepIfHalfReached(ctx, name)
		}
		return
	}
	m, ok := r.aliveMember(name)
	if !ok || m.ID == r.Self || r.restarting(m) {
		return
	}
	if m.Address != probed.Address {
		return // the member changed its address, and the probes went to the old one
	}
	node, check, err := r.lookup(ctx, m.Name)
	if err == nil && (node == nil || node.ID != m.ID || check == nil) {
		return // not registered as a member yet, or another node has the name
	}
	if err == nil && check.Status != catalog.Critical {
		if r.keepIfHeard(ctx, m) {
			return
		}
		r.Log.Info("member does not respond, marking health critical", zap.String("member", name))
		err = r.critical(ctx, &catalog.Node{ID: m.ID, Name: m.Name, Address: m.Address})
	}
	for err == nil {
		pause := time.NewTimer(retryPause)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return
		}
		if m, ok = r.aliveMember(name); !ok {
			return // the pool has noticed, so Reconcile takes over
		}
		var back bool
		if back, err = r.revive(ctx, m, r.Reachable(ctx, m)); back {
			r.Log.Info("member responds again", zap.String("member", name))
			break
		}
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Error("failed to update the health of an unresponsive member; the next probe or the gossip pool will correct it",
			zap.String("member", name), zap.Error(err))
	}
}

// aliveMember returns a member and whether the pool considers it alive.
func (r *Reconciler) aliveMember(name string) (Member, bool) {
	for _, m := range r.Members() {
		if m.Name == name {
			return m, m.Status == Alive
		}
	}
	return Member{}, false
}
