package judge

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// This file lets a site miss a new root, and first meet a rebuild from a snapshot that has the former root ("Peers that are behind" in
// package trust). The operator must then revoke the site (docs/guides/rebuild.md), so it is an extra one.

// missRoot replaces the root after the loss of a snapshot, while a datacenter is off. That datacenter returns, and reaches only a machine
// that was rebuilt from the snapshot. What it learns there must have no effect at the other sites.
func (w *world) missRoot() {
	site := w.addSite()
	if site == nil {
		return
	}
	primary := w.servers(w.primary)[0]
	lost := w.must(primary, http.MethodGet, snapshotPath, nil)
	switchOn := w.take("site off", []*machine{site.machine}, w.stopAside, func(m *machine) { w.onDisk(w.startAside(m)) })
	w.replaceRootAndTokens()

	thief := w.newAside(fmt.Sprintf("%s-thief%d", w.primary, w.rounds), primary)
	heal := w.cutAsidesOff(site.machine, thief)
	switchOn()
	w.rebuildFromLost(thief, lost, site)
	owners := w.identityOf(primary).Ledger
	w.sleep(0, 10)
	heal()

	for end := w.now() + between(w.random, 10*time.Second, 30*time.Second); w.now() < end; time.Sleep(time.Second) {
		w.by(Revocations, w.now(), func() error { return w.distrusts(owners, site.machine, thief) })
	}
	w.by(Status, w.now()+followLimit, func() error { return w.reportsClaims(site, true) })
	w.by(G11, w.now()+recoveryLimit, func() error { return w.takesWrites(primary) })
	w.by(Revocations, w.now(), func() error { return w.distrusts(owners, site.machine, thief) })

	w.noteRevocation(site)
	w.insist("revoke", primary, revocationOf(site))
	site.revoked = true
	w.by(Status, w.now()+followLimit, func() error { return w.reportsClaims(site, false) })
	w.stopAside(thief)
}

// addSite enrols an extra datacenter, and waits until all machines know it and the present root. It returns nil without an invitation.
func (w *world) addSite() *extra {
	w.commands.Wait()
	x := w.newExtra(trust.NewDatacenter, pick(w.random, w.clients(w.primary)))
	w.enrolMeanwhile([]*extra{x}, nil, object{"Role": x.role, "Site": x.site(), "Services": []string{extraService}})
	if w.commands.Wait(); x.enrolled == nil { // settleEnrolment judges that
		return nil
	}
	w.by(Enrolment, w.now()+followLimit, func() error { return w.isServing(x) })
	return x
}

// replaceRootAndTokens returns when all running machines have the new root, and the gossip keys that follow it.
func (w *world) replaceRootAndTokens() {
	primary := w.servers(w.primary)[0]
	w.noteRekeying()
	w.insist("tls ca replace", primary, put(mayEnrol, "/v1/enrolment/replace-root", object{"Tokens": true}))
	w.change(func() {
		w.enrolment.orders.roots++
		w.enrolment.rootReplaced, w.enrolment.tokensReplaced = true, true
	})
	w.by(Keys, w.now()+2*followLimit, w.keysAgree)
}

// cutAsidesOff cuts some machines beside the layout off from all others. No other cut may begin or end meanwhile.
func (w *world) cutAsidesOff(ms ...*machine) undo {
	each := func(change func(a, b string)) {
		for _, other := range slices.Concat(w.machines, w.beside) {
			for _, m := range ms {
				if !slices.Contains(ms, other) {
					change(m.ip, other.ip)
				}
			}
		}
	}
	each(w.net.Cut)
	return w.begin("machines beside the layout cut off", fmt.Sprint(ms), func() { each(w.net.Heal) })
}

// rebuildFromLost runs "init -restore -force" on m, and waits until the site trusts m. In half of the cases m then makes roots of its own.
func (w *world) rebuildFromLost(m *machine, snapshot []byte, site *extra) {
	backup, _, err := identity.ReadBackup(bytes.NewReader(snapshot))
	w.onDisk(err)
	r := w.recovery(m)
	r.Backup, r.Join, r.Force = backup, []string{site.ip}, true
	var e *identity.EnrolResult
	w.await(func() (err error) {
		e, err = w.initRestore(m, r)
		return err
	})
	path := filepath.Join(w.dir, m.Name+".snap")
	w.onDisk(errors.Join(os.WriteFile(path, snapshot, 0o600), identity.Save(w.identityDir(m), e.Identity)))
	m.args = append(w.asideArguments(m, e), "-restore="+path)
	w.onDisk(w.startAside(m))
	w.await(func() error {
		if w.identityOf(site.machine).Ledger.Machine(e.Identity.Self.ID()) == nil {
			return fmt.Errorf("%s does not follow the forced rebuild on %s", site, m)
		}
		return nil
	})
	for range pick(w.random, []int{0, 0, 1, 2}) {
		w.sleep(1, 5)
		_, _ = w.order(w.t.Context(), "tls ca replace", m, put(mayEnrol, "/v1/enrolment/replace-root", object{})) // the checks hold either way
	}
}

// distrusts returns an error if a machine of the layout has taken anything from the thief, or if a secret has gone the other way. owners
// is the primary's ledger from before the meeting.
func (w *world) distrusts(owners *trust.Ledger, site, thief *machine) error {
	stolen := thief.agent.Identity().Self.ID()
	for _, m := range w.active() {
		id := m.agent.Identity()
		switch l := id.Ledger; {
		case l.Machine(stolen) != nil:
			return fmt.Errorf("%s has the record of %s, which was rebuilt with a replaced root", m, thief)
		case l.RootID() != owners.RootID():
			return fmt.Errorf("%s has given up the new root", m)
		case l.IsRevoked(&id.Self) || l.IsRevoked(&w.servers(w.primary)[0].agent.Identity().Self):
			return fmt.Errorf("%s takes itself or the primary's server for revoked", m)
		}
		if refusals := w.enrolmentStatus(m).Refusals; len(refusals) > 0 {
			return fmt.Errorf("%s is told to enrol again: %q", m, refusals)
		}
	}
	for _, m := range []*machine{site, thief} {
		if bytes.Equal(m.agent.Identity().Ledger.RootKey, owners.RootKey) {
			return fmt.Errorf("%s has the key of the new root, although it trusts the rebuild from the lost snapshot", m)
		}
	}
	return nil
}

// reportsClaims returns an error unless some server warns of a site that is behind, or else none does. The site refuses the servers
// that the rebuild has revoked, so these can report only that refusal.
func (w *world) reportsClaims(site *extra, want bool) error {
	var reporting []*machine
	for _, m := range w.where(func(m *machine) bool { return m.Server }) {
		status := w.enrolmentStatus(m)
		claims := slices.ContainsFunc(status.Unconfirmed, func(u trust.Unconfirmed) bool { return u.Datacenter == site.site() })
		refuses := slices.ContainsFunc(status.StaleRefusals, func(r trust.StaleRefusal) bool { return r.Datacenter == site.site() })
		if claims || refuses {
			reporting = append(reporting, m)
		}
	}
	if want != (len(reporting) > 0) {
		return fmt.Errorf("the servers %v report that %s has missed a new root; the site is revoked: %t", reporting, site, site.revoked)
	}
	return nil
}
