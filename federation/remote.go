package federation

import (
	"context"
	"errors"
	"slices"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc/remote"
	"go.uber.org/zap"
)

// isRemote reports whether dc is a remote datacenter.
func (r *Router) isRemote(dc string) bool { return dc != "" && dc != r.cfg.Datacenter }

// ofOtherBranch reports whether sv belongs to a remote datacenter that is a branch.
func (r *Router) ofOtherBranch(sv Server) bool {
	return r.isRemote(sv.Datacenter) && r.deps.Gate.IsBranch(sv.Datacenter)
}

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
		// A datacenter without a quorum has dead servers, which are tried last. Their errors must not hide a survivor's reply.
		silent := fault.Of(failed) == fault.Unavailable || (t.read != nil && fault.Of(failed) == fault.Unknown)
		if !silent || fault.Of(err) != fault.NoLeader {
			err = failed
		}
	}
	return err
}

// forwardRemote forwards a call from another agent to a remote datacenter. It does not wait for
// a leader there, and leaves the caller time for a second attempt.
func (r *Router) forwardRemote(ctx context.Context, dc, method string, in, out any) error {
	r.deps.Logger.Debug("forwarding a call to another datacenter", zap.String("method", method),
		zap.String("datacenter", dc), zap.Int("hop", remote.Hop(ctx)))
	t := newTask(r.deps.Contract[method], method, in, out, r.cfg.HoldTimeout)
	t.remote = true
	if at, latest, ok := deadline.Of(ctx); ok && !t.blocking {
		each, all := relayShare, 2*relayShare
		if r.continuesChain(dc, remote.Hop(ctx)) {
			each, all = chainShare, chainShare
		}
		t.bound, t.longest = time.Duration(float64(time.Until(at))*each), time.Until(at)
		shared, cancel := deadline.WithShare(ctx, all)
		defer cancel()
		ctx = shared
		if missing := min(shortestTry-t.bound, latest.Sub(at)); missing > 0 && t.idempotent {
			t.bound, t.longest = t.bound+missing, t.longest+missing
			deadline.Prolong(ctx, missing)
		}
	}
	err := r.callRemote(ctx, dc, t, remote.Hop(ctx))
	if (remote.Lost(err) && errors.Is(err, fault.Unavailable)) || errors.Is(err, fault.NotLeader) {
		return fault.Newf(fault.Unavailable, "datacenter %s: %w", dc, err)
	}
	return err
}

// probe pings remote servers in the background. New servers are pinged once, so that the first
// call need not discover that they are down. Failed servers are pinged until they recover, and far ones
// whenever their round trip is due to be measured.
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
			list = r.dueForPing()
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

func (r *Router) dueForPing() (list []Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, set := range r.sets {
		if set.remote {
			alive, silent := set.split()
			list = append(list, silent...)
			list = append(list, slices.DeleteFunc(alive, func(sv Server) bool { return !r.pool.trip(sv).Due() })...)
		}
	}
	return list
}

func (r *Router) probeServer(set *serverSet, sv Server) {
	c, err := r.pool.get(sv)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, probeTimeout+roundtrip.MaxSlack) // the connection gives up earlier on a near server
	defer cancel()
	err = c.Ping(ctx)
	if r.ctx.Err() == nil {
		r.recordResult(set, sv, err)
	}
}
