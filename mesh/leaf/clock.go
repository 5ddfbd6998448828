package leaf

import (
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/authority/clocks"
	"consul.internal/model/ca"
	"go.uber.org/zap"
)

// peerMargin delays the use of a leaf that arrived before its NotBefore time. The old leaf stays in use until NotBefore plus
// peerMargin, to allow for peers whose clocks are behind.
const peerMargin = 10 * time.Second

// awaitValidity waits for next to become valid, as long as e's current leaf is still usable. A leaf arrives early if the signer's
// clock is ahead. checkLeaf limits that skew, and thus the wait, to ca.MaxSkew. m.mu must be held; it is released during the wait.
func (m *Manager) awaitValidity(e *entry, next *Leaf) error {
	serves := func() bool { return m.usable(e.value) && !time.Now().Before(e.value.TLS.Leaf.NotBefore) }
	start := next.TLS.Leaf.NotBefore
	if !time.Now().Before(start) || !serves() {
		return nil
	}
	m.deps.Log.Warn("a new certificate is not valid yet, so the old one stays in use until then; "+
		"compare the clocks of this machine, the servers and Vault", zap.String(e.kind(), e.name()), zap.Time("valid_from", start))
	for time.Since(start) < peerMargin && serves() {
		if m.pause(time.Second, nil); m.ctx.Err() != nil {
			return errClosed
		}
	}
	return nil
}

// noteClock records whether a server's clock agrees with the local clock and returns an error if
// not. While they disagree, a leaf stays in use until it has expired according to both.
func (m *Manager) noteClock(server time.Time, agrees bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ahead = 0
	if agrees {
		return nil
	}
	m.ahead = max(time.Since(server), 0)
	return fault.Newf(fault.Conflict,
		"this machine's clock shows %s and a server's %s: correct the wrong one; no certificate is signed until then",
		ca.Stamp(time.Now()), ca.Stamp(server))
}

// compareClocks returns an error if the local clock disagrees with all other servers that respond. A server needs this check
// because it signs its own services' leaves, so its signing requests cannot reveal clock skew.
func (m *Manager) compareClocks() error {
	return m.noteClock(clocks.Compare(m.ctx, m.deps.Peers()))
}

// fromFuture reports whether the leaf is not yet valid because the clock was set back after signing. It returns false once a
// renewal has failed.
func (e *entry) fromFuture() bool {
	return e.err == nil && e.value != nil && time.Until(e.value.TLS.Leaf.NotBefore) > ca.MaxSkew
}
