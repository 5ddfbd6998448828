package leaf

import (
	"cmp"
	"context"
	"crypto/x509"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

const (
	// rootsStale is how long a server may be without a leader and still answer the roots query.
	rootsStale = 10 * time.Second
	// rootsPause is the delay after a roots query that returned no change.
	rootsPause = 100 * time.Millisecond
	// rootsRetryMax bounds the backoff while no server answers.
	rootsRetryMax = 30 * time.Second
)

// Roots is an immutable snapshot of the trusted root certificates.
type Roots struct {
	ca.Roots
	Pool *x509.CertPool
	// Index increases with each change, even if the servers' index does not.
	Index uint64
}

// Roots returns the current roots. If their index equals the after argument, it blocks until they
// change or ctx is done.
func (m *Manager) Roots(ctx context.Context, after uint64) (*Roots, error) {
	if m.cfg.Disabled {
		return nil, ca.Disabled()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.startWatch()
	r := &m.roots
	for before := r.attempts; ; m.wait(ctx, r.changed) {
		switch {
		case r.value != nil && (r.value.Index != after || ctx.Err() != nil):
			return r.value, nil
		case m.ctx.Err() != nil:
			return nil, errClosed
		case r.value != nil:
		case r.attempts > before && r.err != nil:
			return nil, r.err
		case ctx.Err() != nil:
			return nil, fault.Newf(fault.Unavailable,
				"this agent has no root certificates of the mesh yet: %w", cmp.Or(r.err, context.Cause(ctx)))
		default:
			r.wakeUp()
		}
	}
}

// startWatch starts the goroutine that watches the roots, if it is not running. m.mu must be held.
func (m *Manager) startWatch() {
	if m.watching || m.ctx.Err() != nil {
		return
	}
	m.watching = true
	m.wg.Go(func() {
		var index uint64
		for failures := 0; m.ctx.Err() == nil; {
			before := index
			var err error
			if index, err = m.fetchRoots(m.deps.Caller, index); err == nil {
				if failures > 0 {
					m.retryFailed()
				}
				failures = 0
				if index == before {
					sleep.For(m.ctx, rootsPause)
				}
				continue
			}
			failures++
			if m.cfg.Agent != "" { // Retry without the agent's certificate, which the servers may have rejected.
				_, err = m.fetchRoots(m.deps.Enroll, 0)
			}
			sleep.For(m.ctx, rootsPause)
			m.mu.Lock()
			m.roots.finish(err)
			m.pause(sleep.Backoff(failures, retryMin, rootsRetryMax), m.roots.wake)
			m.mu.Unlock()
		}
	})
}

// fetchRoots runs one blocking query for the roots and returns the server index to wait on next.
func (m *Manager) fetchRoots(caller rpc.Caller, index uint64) (uint64, error) {
	in := &rpc.CARootsRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale, MinIndex: index, MaxWait: rpc.MaxWait}}
	m.mu.Lock()
	have := m.roots.value
	// A cluster without a CA may be waiting for a snapshot restore, and a new CA would invalidate existing leaves. Ask for a new CA
	// only if this agent has no leaves, or needs a certificate in order to connect.
	in.Create = !m.hasLeaves() || m.cfg.Agent != ""
	m.mu.Unlock()
	if have != nil {
		in.MaxStale = rootsStale
	}
	out, err := rpc.Call(m.ctx, caller, rpc.CARoots, in)
	fromLeader := false
	if err == nil && have != nil && out.Roots.Index <= have.Roots.Index && !out.Roots.Same(&have.Roots) {
		// Either that server is lagging or a snapshot was restored. Ask the leader.
		out, err = rpc.Call(m.ctx, caller, rpc.CARoots, &rpc.CARootsRequest{})
		fromLeader = true
	}
	if err != nil {
		return 0, err
	}
	m.mu.Lock()
	changed := m.offer(&out.Roots, out.Rotated, fromLeader)
	m.mu.Unlock()
	if changed {
		m.saveRoots()
	}
	return out.Index, nil
}

// hasLeaves reports whether any cached leaf is still usable. m.mu must be held.
func (m *Manager) hasLeaves() bool {
	for _, e := range m.entries {
		if m.usable(e.value) {
			return true
		}
	}
	return false
}

// related reports whether a and b come from the same CA: they share the trust domain and a root.
func related(a, b *ca.Roots) bool {
	return a.TrustDomain == b.TrustDomain && slices.ContainsFunc(a.Roots, func(r ca.Root) bool { return b.Position(r.ID) >= 0 })
}

// offer adopts roots received from a server, and reports whether the roots changed. It ignores outdated roots.
// If the agent has leaves, roots of an unrelated CA wait in m.offered, because they would invalidate all leaves at once.
// If an operator has dropped all former roots, invalidation is intended, so the new roots are adopted immediately.
// This applies even to the roots of a different CA, because a site may have been rebuilt from a snapshot that lacks the stolen CA.
// m.mu must be held.
func (m *Manager) offer(next *ca.Roots, rotated, fromLeader bool) bool {
	have := m.roots.value
	dropped := rotated && have != nil && (have.TrustDomain == next.TrustDomain || len(next.Roots) == 1)
	switch {
	case next.Active() == nil:
		return false
	case have != nil && !dropped && !related(&have.Roots, next) && m.hasLeaves():
		if m.offered == nil || !m.offered.Same(next) {
			m.deps.Log.Warn("the servers have another certificate authority; " +
				"this agent keeps its roots and leaves until the servers sign a certificate for it. " +
				"If they have lost their data, restore a snapshot: see docs/guides/backup.md")
			m.offered = next
			m.renewOutdated(next)
		}
		return false
	case have != nil && next.Index <= have.Roots.Index && !fromLeader:
		m.offered = nil
		return false
	}
	return m.setRoots(next)
}

// setRoots replaces the roots and reports whether they changed. m.mu must be held.
func (m *Manager) setRoots(next *ca.Roots) bool {
	roots := &Roots{Roots: *next, Pool: next.CertPool(), Index: next.Index}
	have := m.roots.value
	m.offered = nil
	if have != nil {
		if have.Roots.Index == next.Index && have.Same(next) {
			return false
		}
		roots.Index = max(roots.Index, have.Index+1)
	}
	m.roots.value = roots
	m.roots.finish(nil)
	m.renewOutdated(next)
	return true
}

// renewOutdated schedules renewal of leaves not issued under the active root. m.mu must be held.
func (m *Manager) renewOutdated(roots *ca.Roots) {
	for _, e := range m.entries {
		if e.value != nil && (e.value.rootID != roots.ActiveRootID || e.value.ID.TrustDomain != roots.TrustDomain) {
			e.renewSoon()
		}
	}
}

// retryFailed reschedules all failed renewals. It is called when the servers are reachable again.
func (m *Manager) retryFailed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range m.entries {
		if e.err != nil {
			e.renewSoon()
		}
	}
}
