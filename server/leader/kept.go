package leader

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// returnWait is how long a critical node that responds again may take to report its checks.
	returnWait = 3 * time.Second
	// unreportedOutput is the output given to checks that a recovered node has not reported within returnWait.
	unreportedOutput = "The agent has not reported this check since its outage"
	// keptProbe is the minimum time between gossip probes of a "kept" node: a node that gossip does not reach, but that stays
	// passing because it answers a server's pings. These probes are sent while the pool lists the node as alive.
	keptProbe = 30 * time.Second
	// keptWarning is the minimum time between warnings about nodes that gossip does not reach. A firewall can cut off thousands.
	keptWarning = 10 * time.Second
	// keptSpread is how many other members are probed each time a member turns out to be unreachable by gossip. If gossip is
	// blocked at the leader, these probes find all affected members in seconds. Relying on the gossip pool instead would take
	// minutes, and a member's death in that time would go unnoticed.
	keptSpread = 3
)

// watchPings has the servers ping the watched nodes and collects the results, until ctx is done.
func (r *Reconciler) watchPings(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var askedAll time.Time
	for ctx.Err() == nil {
		all := time.Since(askedAll) >= slowPing
		if all {
			askedAll = time.Now()
		}
		ask, late, next := r.pings.due(all)
		for id, caller := range r.Servers() {
			if len(ask) > 0 && r.pings.begin(id) {
				wg.Go(func() { r.pings.ask(ctx, id, caller, ask) })
			}
		}
		for _, m := range late {
			if r.startProbing(m.Name) {
				wg.Go(func() {
					defer r.stopProbing(m.Name)
					r.checkKept(ctx, m)
				})
			}
		}
		if next != pingTick {
			r.awaitWatch(ctx, next)
		}
		sleep.For(ctx, pingTick) // most suspected members respond during this pause
	}
}

// awaitWatch waits until a node is added to the watched set, or until limit elapses. A limit of 0 means no timeout.
func (r *Reconciler) awaitWatch(ctx context.Context, limit time.Duration) {
	var over <-chan time.Time
	if limit > 0 {
		over = time.After(limit - pingTick)
	}
	select {
	case <-r.pings.added:
	case <-over:
	case <-ctx.Done():
	}
}

// keepIfHeard is the last step before a watched member is marked critical. If the member answers a server's ping, keepIfHeard keeps
// it passing and returns true.
func (r *Reconciler) keepIfHeard(ctx context.Context, m Member) bool {
	if !r.awaitAnswer(ctx, m) {
		return false
	}
	r.keep(ctx, m)
	return true
}

// awaitAnswer reports whether a watched member answers a server's ping in the time that it has for its first answer.
func (r *Reconciler) awaitAnswer(ctx context.Context, m Member) bool {
	for {
		w := r.pings.of(m)
		if w.answers() {
			return true
		}
		// An agent leaves a server that has lost its leader only after moveWait, and must then be pinged at the next one.
		if time.Since(w.since) >= pingWait+pingTick && !r.pings.mayMove(w, r.Servers(), r.Silent(moveWait+pingWait)) {
			return false
		}
		if !sleep.For(ctx, pingTick/4) {
			return false
		}
	}
}

// keepIfHalfReached handles a suspected member that responded late. If the member misses the leader's direct probe, gossip reaches
// it only by TCP or through other members, and would be slow to notice its death. The servers therefore monitor it with pings from
// now on.
func (r *Reconciler) keepIfHalfReached(ctx context.Context, name string) {
	w := r.pings.of(Member{Name: name})
	if w.ID == "" || r.Reachable(ctx, w.Member) {
		return
	}
	m, alive := r.aliveMember(name)
	_, check, err := r.lookup(ctx, name)
	if alive && err == nil && check != nil && check.Status == catalog.Passing {
		r.keepIfHeard(ctx, m)
	}
}

// keep records that a member is passing only because it answers pings.
func (r *Reconciler) keep(ctx context.Context, m Member) {
	r.pings.watch(m, true)
	r.pings.update(m, func(w *watchedNode) { w.kept, w.probed, w.returning = true, time.Now(), time.Time{} })
	node, _, _ := r.lookup(ctx, m.Name)
	// If the addresses differ, gossip fails because the pool has an outdated address, so skip the firewall warning.
	moving := node != nil && node.Address != m.Address
	r.mu.Lock()
	defer r.mu.Unlock()
	if !moving && r.keptLog.Allow(keptWarning) {
		r.Log.Warn("gossip does not reach a member that is connected to a server; its health stays passing. "+
			"Allow TCP and UDP between all agents on the gossip port; \"consul doctor\" lists the members",
			zap.String("member", m.Name), zap.String("address", m.Address), zap.Int("gossip_port", r.gossipPort(m)))
	}
	for i := 0; i < keptSpread && len(r.unproven) > 0; i++ {
		last, pick := len(r.unproven)-1, rand.IntN(len(r.unproven))
		select {
		case r.spread <- r.unproven[pick]:
			r.unproven[pick] = r.unproven[last]
			r.unproven = r.unproven[:last]
		default:
		}
	}
}

func (r *Reconciler) gossipPort(m Member) int {
	if m.Port == 0 {
		return r.GossipPort
	}
	return m.Port
}

// release undoes keep: the member's health depends on gossip again, rather than on server pings.
func (r *Reconciler) release(m Member) {
	r.pings.update(m, func(w *watchedNode) { w.kept = false })
	r.recheckSoon(m.Name)
	notify.Signal(r.pings.news)
}

// checkKept checks a member that is passing only because it has answered server pings. It marks the member critical if neither
// pings nor gossip probes were answered for pingSilence.
func (r *Reconciler) checkKept(ctx context.Context, m Member) {
	over := time.Now().Add(pingWait)
	if r.Reachable(ctx, m) {
		r.release(m)
		return
	}
	if !sleep.For(ctx, time.Until(over)) {
		return
	}
	if !r.pings.overdue(m) || r.restarting(m) {
		return
	}
	node, check, err := r.lookup(ctx, m.Name)
	registered := err == nil && node != nil && node.ID == m.ID
	if registered && (check == nil || check.Status != catalog.Critical) {
		r.Log.Info("member no longer answers at any server, marking health critical", zap.String("member", m.Name))
		err = r.critical(ctx, m.node())
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Error("failed to update the health of a silent member; retrying", zap.String("member", m.Name), zap.Error(err))
	}
	r.release(m)
}

// revive marks a watched, critical member passing if it has answered a gossip probe (reachable) or a server's ping. It reports
// whether the member was marked passing.
func (r *Reconciler) revive(ctx context.Context, m Member, reachable bool) (bool, error) {
	w := r.pings.update(m, func(w *watchedNode) {
		if !reachable && !w.answers() {
			w.returning = time.Time{}
		} else if w.returning.IsZero() {
			w.returning = time.Now()
			notify.Signal(r.pings.added)
		}
	})
	if !reachable && !w.answers() {
		return false, nil
	}
	if (m.Pings || w.answers()) && !(w.answers() && w.synced) {
		old, err := r.oldResults(ctx, m)
		if err != nil || (len(old) > 0 && time.Since(w.returning) < returnWait) {
			r.recheckSoon(m.Name)
			return false, err
		}
		if err := r.withdraw(ctx, m, old); err != nil {
			return false, err
		}
	}
	if err := r.alive(ctx, m, true); err != nil {
		return false, err
	}
	r.pings.update(m, func(w *watchedNode) { w.returning = time.Time{} })
	if !reachable {
		r.keep(ctx, m)
	}
	return true, nil
}

// oldResults returns the non-critical checks of a critical node. Until the agent has synced, these results date from before the
// outage. Marking the node passing would thus put its instances back into DNS based on outdated results.
func (r *Reconciler) oldResults(ctx context.Context, m Member) ([]*catalog.Check, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.Name})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(out.Checks), func(c *catalog.Check) bool { return c.Status == catalog.Critical }), nil
}

// withdraw marks the given outdated checks critical, if the member confirms that it has unsynced results. An agent that confirms
// resends all its results later. Without the confirmation, the checks could stay critical.
func (r *Reconciler) withdraw(ctx context.Context, m Member, old []*catalog.Check) error {
	asking, cancel := context.WithTimeout(ctx, pingWait)
	defer cancel()
	if len(old) == 0 || !r.Unsynced(asking, m.Name) {
		return nil
	}
	r.Log.Warn("a member has returned but cannot report its checks; they are critical until it does. "+
		"Allow TCP from it to the servers' port, and check its log for denied tokens",
		zap.String("member", m.Name), zap.String("address", m.Address), zap.Int("checks", len(old)))
	reg := catalog.Registration{Node: m.node(), SkipNodeUpdate: true, If: m.node().Unchanged()}
	for _, c := range old {
		next := *c
		next.Status, next.Output = catalog.Critical, unreportedOutput
		reg.Checks = append(reg.Checks, &next)
		if r.KeepSessions {
			reg.Grace = append(reg.Grace, c.CheckID)
		}
	}
	return r.register(ctx, reg)
}

// unjudged returns the nodes whose liveness nothing monitors. Such a node was registered by an agent, has no serfHealth check, and
// is missing from the gossip pool or has left it. It must get a serfHealth check once it answers a ping, or its services would stay
// healthy after it dies.
func (r *Reconciler) unjudged(ctx context.Context, members []Member) (out []Member, err error) {
	nodes, err := rpc.Call(ctx, r.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: local()})
	if err != nil {
		return nil, err
	}
	inPool := make(map[string]bool, len(members))
	left := map[string]bool{} // by node ID
	for _, m := range members {
		inPool[catalog.Fold(m.Name)] = m.Status != Left
		if m.Status == Left {
			left[m.ID] = true
		}
	}
	for _, n := range nodes.Nodes {
		if inPool[catalog.Fold(n.Name)] || n.ID == "" || n.Meta[catalog.VersionMetaKey] == "" {
			continue
		}
		_, check, err := r.lookup(ctx, n.Name)
		if err != nil {
			return out, err
		}
		m := Member{ID: n.ID, Name: n.Name, Address: n.Address, Status: Absent}
		if left[n.ID] {
			m.Status = Failed // the node is known to have an agent, so it is dead unless it answers
		}
		if check == nil {
			out = append(out, m)
		}
	}
	return out, nil
}
