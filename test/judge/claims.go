package judge

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file judges the changes that a site makes while it misses a new root. The other sites hold it until the operator has confirmed
// them ("Peers that are behind" in package trust).

// orders is what the operator has tried in a round, with any outcome. The mutex of the world guards it.
type orders struct {
	roots        int      // replacements of the root
	changedSites []string // their servers were enrolled, revoked or rebuilt
	revokedSites int
}

// changesServers notes that a command is about to enrol, revoke or rebuild a server of a site.
func (w *world) changesServers(site string) {
	w.change(func() { w.enrolment.orders.changedSites = append(w.enrolment.orders.changedSites, site) })
}

// revokeSite notes the revocation of a site, which also revokes its servers.
func (o *orders) revokeSite(site string) {
	o.revokedSites++
	o.changedSites = append(o.changedSites, site)
}

// explain reports whether the orders include a new root, and each of the claimed changes.
func (o *orders) explain(c trust.Claims) bool {
	for _, server := range c.Servers {
		if !slices.Contains(o.changedSites, server.Site.Datacenter) {
			return false
		}
	}
	return o.roots > 0 && (c.Root == "" || o.roots > 1) && len(c.RevokedSites) <= o.revokedSites
}

// holds reports whether the server m has a reason to refuse a server of another site. Both run, and the caller holds w.mu.
func (w *world) holds(m, other *machine) bool {
	if w.enrolment.orders.roots == 0 || !m.Server || !other.Server || m.DC == other.DC {
		return false
	}
	own, theirs := m.agent.Identity(), other.agent.Identity()
	for source, claims := range own.Unconfirmed {
		if s := own.Ledger.Servers[source]; s != nil && s.Site == theirs.Self.Site && w.enrolment.orders.explain(claims) {
			return own.Ledger.RootID() != theirs.Ledger.RootID()
		}
	}
	return false
}

// confirmClaims runs "consul confirm" for the changes that the round's steps have made. It polls once a second, until stop is called.
func (w *world) confirmClaims() (stop func()) {
	machines := w.active()
	for _, x := range w.runningExtras() {
		if x.revokedIn == 0 {
			machines = append(machines, x.machine)
		}
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for w.layout.Enrolled && sleep.For(ctx, time.Second) {
			for _, m := range machines {
				w.confirmAt(ctx, m)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func (w *world) confirmAt(ctx context.Context, m *machine) {
	agent := w.running(m)
	if agent == nil {
		return
	}
	id := agent.Identity()
	for _, server := range slices.Sorted(maps.Keys(id.Unconfirmed)) {
		claims := id.Unconfirmed[server]
		if !w.mayConfirm(claims) {
			w.failIn(Return, m.DC, "%s awaits the confirmation of %q, which no step has caused", m, id.Ledger.Describe(claims))
			return
		}
		confirm := put(mayEnrol, "/v1/agent/enrolment/confirm", object{"Code": claims.Code()})
		_, _ = w.order(ctx, "confirm", m, confirm) // the next look tries again
	}
}

func (w *world) mayConfirm(c trust.Claims) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.exempt(model.Confirmation, w.enrolment.orders.explain(c))
}
