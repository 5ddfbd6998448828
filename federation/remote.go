package federation

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc/remote"
	"consul.internal/view"
	"go.uber.org/zap"
)

// isRemote reports whether dc is a remote datacenter.
func (r *Router) isRemote(dc string) bool { return dc != "" && dc != r.cfg.Datacenter }

// serversOf returns the servers of a datacenter, or nil if it is unknown.
func (r *Router) serversOf(dc string) *serverSet {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sets[dc]
}

// errNoPath returns the error for an unknown datacenter. Clients match on its text.
func errNoPath() error { return fault.Newf(fault.NoRoute, "No path to datacenter") }

// errUnreachable returns the error for a known datacenter whose servers do not answer.
func errUnreachable(dc string, cause error) error {
	return fault.Newf(fault.NoRoute, "No path to datacenter %s: %w", dc, cause)
}

// errNoServer returns the error for a datacenter to which there is no route.
func errNoServer(dc string) error {
	return fault.Newf(fault.Unavailable, "no server of datacenter %s can be reached: check them with \"consul members -wan\"", dc)
}

// route is a server that a call for a remote datacenter can be sent to.
type route struct {
	server Server
	set    *serverSet
	relay  bool // the server is outside the target datacenter and forwards the call
	stage  stage
	limit  view.Detour // for the relay's own detour; sessions only
}

// routes lists the ways to reach dc, in order of preference: its responsive servers, relays, its servers
// behind a hub, its unresponsive servers, and relays that recently failed to reach it. The hop argument counts the
// servers that the call has passed through; only the first server may choose among relays. A later one may use the
// relay at which it has its session, also while that relay refuses it the names.
func (r *Router) routes(dc string, hop int) ([]route, error) {
	set := r.serversOf(dc)
	if set == nil || r.deps.Local == nil {
		return nil, errNoPath()
	}
	var out []route
	alive, silent := set.split()
	for _, sv := range alive {
		out = append(out, route{server: sv, set: set})
	}
	var indirect []route
	for _, sv := range set.indirect() {
		indirect = append(indirect, route{server: sv, set: set, stage: stageDoubtful})
	}
	if hop > 1 {
		if source, ok := r.relayHistory.source(dc); ok && hop < remote.MaxHop {
			out = append(out, source)
		}
		return append(out, indirect...), nil
	}
	relays, barred := r.relayRoutes(dc)
	out = slices.Concat(out, relays, indirect)
	for _, sv := range silent {
		out = append(out, route{server: sv, set: set, stage: stageDoubtful})
	}
	return append(out, barred...), nil // last resort: the failure may have been temporary
}

// relayHistory records which servers could forward calls and which could not.
type relayHistory struct {
	mu      sync.Mutex
	last    map[string]string               // ID of the last working relay, by datacenter
	failed  map[string]map[string]time.Time // time of the last failure, by datacenter and relay ID
	unfit   map[string]time.Time            // by datacenter: when a relay last showed that it has the names, but cannot pass them on
	denied  map[string]denial               // by datacenter
	sources []*link                         // the open sessions that relays have accepted
}

// markUnfit records that a relay cannot pass on the names of a datacenter that is up.
func (r *relayHistory) markUnfit(dc string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unfit[dc] = time.Now()
}

// denial says when a relay last refused to share the names of a datacenter with a token of this server.
type denial struct {
	token string
	at    time.Time
}

func (r *relayHistory) markDenied(dc, token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.denied[dc] = denial{token, time.Now()}
}

func (r *relayHistory) isDenied(dc, token string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	d, marked := r.denied[dc]
	return marked && d.token == token && time.Since(d.at) < coolDown
}

// forget deletes the history of a datacenter.
func (r *relayHistory) forget(dc string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.last, dc)
	delete(r.failed, dc)
	delete(r.unfit, dc)
	delete(r.denied, dc)
}

func (r *relayHistory) isUnfit(dc string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, marked := r.unfit[dc]
	return marked && time.Since(at) < coolDown
}

// markFailed records that a server could not forward a call.
func (r *relayHistory) markFailed(dc, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last[dc] == id {
		delete(r.last, dc)
	}
	if r.failed[dc] == nil {
		r.failed[dc] = map[string]time.Time{}
	}
	maps.DeleteFunc(r.failed[dc], func(_ string, at time.Time) bool { return time.Since(at) >= coolDown })
	r.failed[dc][id] = time.Now()
}

// relayRoutes lists candidate relays for dc: the last one that worked, then remote servers by
// distance, then local servers. Those of release 0.2.0 come after all others, because they drop what they do not know.
// Relays that recently failed to reach dc are returned separately.
func (r *Router) relayRoutes(dc string) (out, failed []route) {
	last, barred := r.relayHistory.state(dc)
	r.mu.Lock()
	target := r.sets[dc]
	behindHub := target != nil && len(target.indirect()) > 0
	sets := slices.DeleteFunc(slices.Clone(r.relaySets), func(set *serverSet) bool { return set == target })
	r.mu.Unlock()
	for _, set := range sets {
		alive, _ := set.split()
		slices.SortStableFunc(alive, func(a, b Server) int { return cmp.Compare(a.relayStage(), b.relayStage()) })
		for i, sv := range alive {
			switch {
			case sv.Spoke, target != nil && target.trust(sv).Err() != nil:
			case barred[sv.ID]:
				failed = append(failed, route{server: sv, set: set, relay: true, stage: stageDoubtful})
			// Two per datacenter suffice, since its servers share the same connectivity. Each server of a hub has its own links.
			case i < 2 || sv.ID == last || behindHub:
				out = append(out, route{server: sv, set: set, relay: true, stage: sv.relayStage()})
			}
		}
	}
	rank := func(w route) int {
		switch {
		case w.server.ID == last:
			return 0
		case w.set.remote:
			return 1 + int(distance(w.server)) // prefer remote relays: local servers usually share this server's outage
		}
		return 1 << 62
	}
	slices.SortStableFunc(out, func(a, b route) int { return cmp.Or(cmp.Compare(a.stage, b.stage), cmp.Compare(rank(a), rank(b))) })
	return out, failed
}

// callRemote tries each route to dc in turn until the call succeeds or fails permanently.
func (r *Router) callRemote(ctx context.Context, dc string, t *task, hop int) error {
	routes, err := r.routes(dc, hop)
	if err != nil {
		return t.stop(err)
	}
	err = errNoServer(dc)
	relayed := 0
	for _, w := range routes {
		if ctx.Err() != nil {
			break
		}
		if w.relay {
			relayed++
			if relayed > relayTries {
				continue
			}
		}
		failed := r.askAt(ctx, w.set, w.server, t, w.nextHop(hop))
		if w.relay && fault.Of(failed) == fault.NoRoute {
			r.relayHistory.markFailed(dc, w.server.ID)
			continue // this relay cannot reach dc
		}
		if !t.retryable(failed) {
			if w.relay && failed == nil {
				r.relayHistory.markWorking(dc, w.server.ID)
			}
			return failed
		}
		err = failed
	}
	return err
}

// relayHop is the hop count on calls sent to relays. The receiver may forward such a call only
// to the target datacenter, or along the chain of its sessions, which prevents loops.
const relayHop = 2

// state returns the last relay that worked for a datacenter, and those that recently failed.
func (r *relayHistory) state(dc string) (last string, barred map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	barred = map[string]bool{}
	for id, at := range r.failed[dc] {
		barred[id] = time.Since(at) < coolDown
	}
	return r.last[dc], barred
}

// markWorking records that a relay has forwarded a call or names.
func (r *relayHistory) markWorking(dc, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[dc] = id
	delete(r.failed[dc], id)
}

// forwardRemote forwards a call from another agent to a remote datacenter. It does not wait for
// a leader there, and leaves the caller time for a second attempt.
func (r *Router) forwardRemote(ctx context.Context, dc, method string, in, out any) error {
	r.deps.Logger.Debug("forwarding a call to another datacenter", zap.String("method", method),
		zap.String("datacenter", dc), zap.Int("hop", remote.Hop(ctx)))
	t := newTask(r.deps.Contract[method], method, in, out, 0)
	t.remote = true
	if deadline, ok := ctx.Deadline(); ok && !t.blocking {
		left := time.Until(deadline)
		each, all := relayShare, 2*relayShare
		if r.continuesChain(dc, remote.Hop(ctx)) {
			each, all = chainShare, chainShare
		}
		t.bound = time.Duration(float64(left) * each)
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(float64(left)*all))
		defer cancel()
	}
	err := r.callRemote(ctx, dc, t, remote.Hop(ctx))
	if remote.Lost(err) && errors.Is(err, fault.Unavailable) || errors.Is(err, fault.NotLeader) {
		return fault.Newf(fault.Unavailable, "datacenter %s: %w", dc, err)
	}
	return err
}

// probe pings remote servers in the background. New servers are pinged once, so that the first
// call need not discover that they are down. Failed servers are pinged until they recover.
func (r *Router) probe() {
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		if r.hasRemote() { // otherwise sleep until remote servers are added
			tick.Reset(probeEvery)
		}
		var list []Server
		select {
		case <-r.ctx.Done():
			return
		case <-r.newServers:
			r.mu.Lock()
			list, r.unprobed = r.unprobed, nil
			r.mu.Unlock()
		case <-tick.C:
			list = r.failedRemote()
		}
		for _, sv := range list {
			r.startProbe(sv)
		}
	}
}

// startProbe pings sv in a new goroutine, so that an unresponsive server does not delay other
// probes. It does nothing if sv is already being pinged.
func (r *Router) startProbe(sv Server) {
	set := r.serversOf(sv.Datacenter)
	r.mu.Lock()
	defer r.mu.Unlock()
	if set == nil || sv.Indirect || r.probing[sv.ID] {
		return
	}
	r.probing[sv.ID] = true
	r.wg.Go(func() {
		r.probeServer(set, sv)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.probing, sv.ID)
	})
}

func (r *Router) hasRemote() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.sets) > 1
}

func (r *Router) failedRemote() (list []Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, set := range r.sets {
		if set.remote {
			_, silent := set.split()
			list = append(list, silent...)
		}
	}
	return list
}

func (r *Router) probeServer(set *serverSet, sv Server) {
	c, err := r.pool.get(sv)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
	defer cancel()
	err = c.Ping(ctx)
	if r.ctx.Err() == nil {
		r.recordResult(set, sv, err)
	}
}
