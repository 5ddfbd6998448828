package leaf

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"time"

	"consul.internal/internal/fault"
	"go.uber.org/zap"
)

const (
	// maxGrants limits the tokens remembered per service. At the limit, the least recently used is forgotten.
	maxGrants = 1024
	// recheckPause is the minimum interval between checks of a token that was refused or could not be checked.
	recheckPause = time.Second
	// recheckWait is how long a request with a previously accepted token waits for the token to be rechecked after a renewal.
	recheckWait = 500 * time.Millisecond
)

// grant records whether a token may use a service's leaf. An accepted token is not checked again until the leaf is renewed. A valid
// leaf thus stays accessible even if the servers lose their data and refuse every token.
type grant struct {
	Allowed bool
	Index   uint64 // index of the last leaf for which the servers accepted the token

	err      error         // result of the last check
	assumed  bool          // the ACL down policy allowed the token at the last check; not saved
	checking chan struct{} // closed when the check in progress ends; nil between checks
	waitFor  uint64        // index of the leaf that waitEnd belongs to
	waitEnd  time.Time
	checked  time.Time
	used     time.Time
}

// grantOf returns the grant of a token, and creates it if needed. m.mu must be held.
func (e *entry) grantOf(token string) *grant {
	sum := sha256.Sum256([]byte(token))
	key := hex.EncodeToString(sum[:])
	g := e.grants[key]
	if g == nil {
		if len(e.grants) >= maxGrants {
			e.forgetOldestGrant()
		}
		g = &grant{Allowed: e.unrecorded}
		e.grants[key] = g
	}
	g.used = time.Now()
	return g
}

func (e *entry) forgetOldestGrant() {
	oldest := ""
	for key, g := range e.grants {
		if oldest == "" || g.used.Before(e.grants[oldest].used) {
			oldest = key
		}
	}
	delete(e.grants, oldest)
}

// forgetUnusedGrants removes the tokens that have not been used for d.
func (e *entry) forgetUnusedGrants(d time.Duration) {
	maps.DeleteFunc(e.grants, func(_ string, g *grant) bool { return time.Since(g.used) > d })
}

// admit returns an error unless token may use l. m.mu must be held; it is released while admit waits for a check.
func (m *Manager) admit(ctx context.Context, e *entry, l *Leaf, token string) error {
	g := e.grantOf(token)
	if l.issuedTo(token) || m.deps.Permit == nil {
		g.Allowed, g.Index = true, l.Index
	}
	if g.Allowed && g.Index >= l.Index {
		return nil
	}
	if g.checking == nil && (g.waitFor != l.Index || time.Since(g.checked) >= recheckPause) && m.ctx.Err() == nil {
		g.checking = make(chan struct{})
		m.wg.Go(func() { m.check(e, g, l.Index, token) })
	}
	if g.waitFor != l.Index {
		g.waitFor, g.waitEnd = l.Index, time.Now().Add(recheckWait)
	}
	if g.checking != nil {
		if g.Allowed || g.assumed { // limit the wait: unreachable servers must not delay every connection
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, g.waitEnd)
			defer cancel()
		}
		m.wait(ctx, g.checking)
	}
	switch {
	case g.Allowed || g.assumed:
		return nil
	case g.err != nil:
		return fmt.Errorf("the token may not use the certificate of %q; give its definition a token with service:write: %w", e.name(), g.err)
	}
	return fault.Newf(fault.Unavailable,
		"the token has not used the certificate of %q at this agent before, and no server has confirmed it yet; check the servers", e.name())
}

// check asks whether token may use the leaf with the given index, and saves the answer.
func (m *Manager) check(e *entry, g *grant, index uint64, token string) {
	verified, err := m.deps.Permit(m.ctx, e.id.Service, token)
	e.saving.Lock()
	defer e.saving.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := verified && (err == nil || g.Allowed)
	if verified {
		g.Allowed, g.err = err == nil, err
	}
	if verified && err == nil {
		g.Index = index
	}
	g.assumed = !verified && err == nil && g.err == nil
	if changed && m.entries[e.id] == e {
		if err := m.saveLeaf(e, e.value, e.unrecorded); err != nil {
			m.deps.Log.Error("could not save which tokens may use a certificate; a restart without servers forgets the last change. "+
				"Check the disk of data_dir", zap.String(e.kind(), e.name()), zap.Error(err))
		}
	}
	close(g.checking)
	g.checking, g.checked = nil, time.Now()
}
