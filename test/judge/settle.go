package judge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/test/judge/model"
)

// This file checks the promises after the faults of a round have ended.

const (
	// recoveryLimit is the time after the last repair within which every datacenter takes writes (G11).
	recoveryLimit = 30 * time.Second
	// followLimit is the time within which all agents name one primary, all servers have its objects, and revoked tokens work nowhere.
	// A leader asks the other datacenters at least every 15 s, and docs/reference/federation.md gives clients 30 s.
	followLimit = 45 * time.Second
	// poolLimit is the time within which the WAN pool has all servers. A site cannot ping the servers behind its hub, so it lists
	// one that was pruned and still runs only after two minutes (gossip/erased.go). No promise depends on that.
	poolLimit = 3 * followLimit
)

// settle checks the promises, does what the manual asks of an operator, and prepares the next round.
func (w *world) settle() {
	healed := w.now()
	w.note("        all faults have ended")
	defer w.confirmClaims()()
	w.sleep(1, 3) // a former primary may still take writes
	w.closeLedger()
	for dc := range w.layout.datacenters() {
		w.by(G11, healed+recoveryLimit, func() error { return w.takesWrites(w.servers(dc)[0]) })
	}
	w.paused.Store(true)
	w.settleRegistrations()
	w.by(OnePrimary, healed+followLimit, func() error {
		named, err := w.namedPrimary()
		if err == nil && w.promoted && named != w.primary {
			err = fmt.Errorf("all agents have the primary %s, but %s was promoted last", named, w.primary)
		}
		if err == nil {
			w.primary = named
		}
		return err
	})
	w.promoted = false
	w.by(Revocations, healed+followLimit, w.tokensAreRight)
	if w.primary != dc1 && !w.equipped[dc1] {
		w.by(Status, healed+followLimit, func() error { return w.copiesOrReports(dc1) })
		w.equip(dc1)
		healed = w.now()
	}
	w.by(Replication, healed+followLimit, w.sameObjects)
	w.by(Replication, healed+followLimit, w.sourceIsCopied)
	w.judgeLedger(w.collectReports())
	w.by(Serials, healed+followLimit, w.serialsAreRight)
	w.by(Addresses, healed+followLimit, w.catalogsHaveMachines)
	w.by(Addresses, healed+poolLimit, w.poolHasServers)
	w.settleMissingSites()
	w.by(Status, max(healed+2*followLimit, w.now()+followLimit), w.statusIsRight)
	for dc := range w.layout.datacenters() {
		w.by(Stillness, w.now(), func() error { return w.hasOneHistory(dc) })
	}
	w.by(Readiness, w.now()+followLimit, w.allAreReady)
	w.by(Status, w.now()+followLimit, w.lastingFaultsAreShown)
	if w.layout.Recorded && !w.wide.Load() {
		w.judgeRecords()
	}
	if w.layout.Enrolled {
		w.by(Listings, w.now()+followLimit, w.listingsAreRight)
		w.settleEnrolment()
	}
	w.change(func() {
		clear(w.forgotten[:])
		clear(w.mayReturn[:])
		for _, m := range w.machines {
			m.unannounced = false
		}
	})
	w.paused.Store(false)
	if len(w.servers(w.focus)) > 1 {
		w.eachLeads(w.focus)
	}
	w.prepareRound()
}

// prepareRound replaces what the last round has taken away, saves the backups, and lets the writes begin.
func (w *world) prepareRound() {
	for _, m := range w.active() {
		if !w.isToken(m.token) {
			w.note("        %s gets a new token", m.Name)
			w.issueToken(m)
		}
	}
	w.createLedgerZone()
	w.forwardPrivateZone()
	w.copySource()
	w.await(w.complete)
	w.await(w.allVote)
	w.await(w.sameObjects)
	w.await(w.tokensAreRight) // the agents now have the tokens in their caches
	if w.layout.Enrolled {
		w.prepareEnrolment()
	}
	w.compareStates()
	w.backUp()
	w.change(func() { w.ledger.open = true })
	w.sleep(1, 4)
}

func (w *world) takesWrites(m *machine) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	_, err := w.operate(ctx, m, http.MethodPut, "/v1/kv/probe", nil)
	return err
}

// eachLeads makes each server the leader in turn. A new server first needs 10 s to get its vote.
func (w *world) eachLeads(dc model.Datacenter) {
	for _, m := range w.servers(dc) {
		w.makeLeader(m)
	}
}

// makeLeader transfers the leadership to a server, and writes there (G11).
func (w *world) makeLeader(m *machine) {
	w.by(G11, w.now()+recoveryLimit, func() error {
		if notLeader := leads(m); notLeader != nil {
			_, err := w.send(w.t.Context(), m, transferTo(m))
			return errors.Join(notLeader, err)
		}
		return w.takesWrites(m)
	})
}

// leads returns an error unless a running server is the leader.
func leads(m *machine) error {
	if !m.agent.Store.IsLeader() {
		return fmt.Errorf("%s does not lead", m)
	}
	return nil
}

// copied reports whether a datacenter is meant to have the primary's objects of a scope.
func (w *world) copied(dc model.Datacenter, s scope) bool {
	return s == global || (s == tokens && w.copies[dc]) || (s == zones && !w.zoneless[dc])
}

// reachesBranches reports whether a branch gets copies of a kind (docs/guides/invitations.md, "Branches").
func (k *objectKind) reachesBranches() bool {
	return slices.Contains([]string{"policies", "roles", "dns-zones", "config-entries"}, k.part)
}

// sameObjects returns an error unless all servers have the objects of the primary.
func (w *world) sameObjects() (err error) {
	for dc := range w.layout.datacenters() {
		err = errors.Join(err, w.hasObjects(dc))
	}
	return err
}

func (w *world) hasObjects(dc model.Datacenter) error {
	primary := w.stateOf(w.primary)
	want := contentsOf(primary)
	for _, m := range w.servers(dc) {
		own := m.agent.Store.State()
		got := contentsOf(own)
		for _, e := range w.ledger.entries {
			if w.copied(dc, e.kind.scope) && (!w.layout.isBranch(dc) || e.kind.reachesBranches()) && got[e.name] != want[e.name] {
				return fmt.Errorf("%s has %q, and the primary %s has %q, for %s", m, got[e.name].value, w.primary, want[e.name].value, e)
			}
		}
		_, theirs := primary.Zone(nil, ledgerZone)
		if _, ours := own.Zone(nil, ledgerZone); w.copied(dc, zones) && ours.Sum() != theirs.Sum() {
			return fmt.Errorf("%s lacks the version of %s that the primary %s has", m, ledgerZone, w.primary)
		}
	}
	return nil
}

// copiesOrReports returns an error if a datacenter lacks objects of the primary, and its status does not show a problem.
func (w *world) copiesOrReports(dc model.Datacenter) error {
	if err := w.hasObjects(dc); err != nil && len(w.status(dc).Problems) == 0 {
		return fmt.Errorf("%s reports no problem, although %w", dc, err)
	}
	return nil
}

// statusIsRight returns an error unless only those datacenters report a problem that cannot copy the DNS zones.
func (w *world) statusIsRight() error {
	// G12 reports each kind when it is replaced, so a new file may follow the operator's accept.
	if slices.ContainsFunc(w.machines, func(m *machine) bool { return len(w.reportFiles(m)) > 0 }) || w.status(w.primary).mentions(extraSite) {
		w.collectReports()
	}
	_, z := w.stateOf(w.primary).Zone(nil, ledgerZone)
	for dc := range w.layout.datacenters() {
		switch problems := w.status(dc).Problems; {
		case w.zoneless[dc] && dc != w.primary && z != nil && len(problems) == 0:
			return fmt.Errorf("%s cannot copy the DNS zones, and reports no problem", dc)
		case slices.ContainsFunc(problems, func(p problem) bool { return !w.outlastsRound(p.Text) }):
			return fmt.Errorf("%s still reports %v", dc, problems)
		}
	}
	return nil
}

// outlastsRound reports whether a problem in the status is about the DNS zones, which some datacenter has no right to copy, or about
// a revoked machine that still runs.
func (w *world) outlastsRound(problem string) bool {
	revoked := slices.ContainsFunc(w.runningExtras(), func(x *extra) bool {
		// A rebuild clears x.revoked, but the site may have learned the revocation from another datacenter.
		remembered := x.revokedIn > 0 && strings.Contains(problem, "is revoked")
		return (x.revoked || remembered) && strings.Contains(problem, x.Name)
	})
	return w.exempt(model.LastingFault, revoked || (slices.Contains(w.zoneless[:], true) && strings.Contains(problem, "DNS zones")))
}

// isRightVerdict reports whether an agent may answer a request with a global token so.
func (w *world) isRightVerdict(m *machine, accepted, valid bool) bool {
	return accepted == valid || w.exempt(model.GlobalTokenAtBranch, valid && w.layout.isBranch(m.DC))
}

// tokensAreRight returns an error unless every agent refuses the deleted and blocked tokens, and takes the others.
func (w *world) tokensAreRight() error {
	all := w.allContents()
	for _, e := range w.ledger.entries {
		var secret string
		var valid bool
		machines := w.active()
		switch now := all[w.holder(e)][e.name]; {
		case e.kind.name == "block":
			secret, valid, machines = blockable(e.name), now.value == "", w.all(e.dc)
		case e.kind.scope != tokens || e.settled.id == "":
			continue
		default:
			secret, valid = e.settled.id, now.id == e.settled.id
		}
		for _, m := range machines {
			reply := request(w.t.Context(), m.agent, secret, http.MethodGet, "/v1/acl/token/self?stale", nil)
			if !w.isRightVerdict(m, reply.Code == http.StatusOK, valid) {
				return fmt.Errorf("%s answers %d for the token of %s; valid: %t: %.200s", m, reply.Code, e, valid, reply.Body)
			}
		}
	}
	return nil
}

// catalogsHaveMachines returns an error unless each machine is healthy in its catalog, with its present name and address.
func (w *world) catalogsHaveMachines() error {
	for _, m := range w.active() {
		if err := w.catalogHas(m); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) catalogHas(m *machine) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.truth[m.DC].catalog
	healthy := slices.ContainsFunc(c.Healthy[model.PresenceService], func(i model.Instance) bool { return i.Addr == m.Presence })
	if c.Nodes[m.node] != *m.nic.Load() || !healthy {
		return fmt.Errorf("%s is the node %s at %s, but the catalog has %s; its service is healthy: %t", m, m.node, m.nic.Load(), c.Nodes[m.node], healthy)
	}
	return nil
}
