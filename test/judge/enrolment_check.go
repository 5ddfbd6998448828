package judge

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file checks the promises of enrolment ("Stolen machines" in SECURITY.md).

// settleEnrolment repeats the commands that the faults have interrupted, and then checks each extra machine of the whole run.
func (w *world) settleEnrolment() {
	w.giveUpOutdated()
	invited := slices.DeleteFunc(slices.Clone(w.enrolment.extras), func(x *extra) bool { return x.code == nil })
	for _, x := range invited {
		if x.enrolled == nil && x.refusal == nil {
			w.await(func() error { return w.tryEnrolment(w.t.Context(), x, commandLimit) })
		}
		if x.revokedIn > 0 && !x.revoked {
			w.revokeAgain(x)
		}
		if x.enrolled != nil && !x.revoked {
			w.joinMovedServer(x)
		}
	}
	w.checkCancellations()
	deadline := w.now() + followLimit
	w.by(Return, deadline, w.allHaveReturned)
	w.by(Revocations, deadline, w.formersAreLockedOut)
	w.checkRootAway()
	w.by(Keys, deadline, w.keysAgree)
	w.by(Revocations, deadline, w.replacedSecretsAreEnded)
	for _, x := range invited {
		w.checkInvitation(x)
		if x.revoked {
			w.by(Revocations, deadline, func() error { return w.isLockedOut(x) })
		} else if x.enrolled != nil {
			w.by(Enrolment, deadline, func() error { return w.isServing(x) })
		}
	}
}

// giveUpOutdated ends the interrupted enrolments whose invitations name no present server. The servers may have recorded such a
// machine, so the operator revokes it.
func (w *world) giveUpOutdated() {
	for _, x := range w.enrolment.extras {
		present := func(addr string) bool { return slices.Contains(w.serverPorts(x.DC), addr) }
		if x.code != nil && x.enrolled == nil && x.refusal == nil && !slices.ContainsFunc(x.code.Servers, present) {
			w.removeIfKnown("revoke", w.servers(x.DC)[0], revocationOf(x))
			x.code = nil
		}
	}
}

// removeIfKnown repeats a command until it succeeds, or says that its object does not exist.
func (w *world) removeIfKnown(name string, at *machine, c call) {
	w.await(func() error {
		if _, err := w.order(w.t.Context(), name, at, c); err != nil && !strings.Contains(err.Error(), ": 404 ") {
			return err
		}
		return nil
	})
}

// checkCancellations repeats the cancellations that have failed, and checks that their invitations enrol no machine.
func (w *world) checkCancellations() {
	for _, c := range w.enrolment.cancelled {
		if !c.acknowledged {
			w.removeIfKnown("invite cancel", w.servers(c.dc)[0], c.call())
		}
		w.mustBeRefused(w.clients(c.dc)[0], c.code, "is cancelled")
	}
	w.enrolment.cancelled = nil
}

// mustBeRefused checks that the servers refuse an invitation sent from m. It uses their current addresses, as a thief could.
func (w *world) mustBeRefused(m *machine, code *trust.Code, because string) {
	code.Servers = w.serverPorts(m.DC)
	w.await(func() error {
		_, err := identity.Enrol(w.t.Context(), m.host.Dial, identity.Application{Code: code, Name: "latecomer", Key: w.newKey()})
		if err == nil {
			w.abort(Invitations, "invitation %s %s, and has enrolled a machine now", code.ID(), because)
		}
		if identity.IsRefusal(err) {
			return nil
		}
		return err
	})
}

// checkInvitation checks that the invitation of a machine has enrolled one machine, and that it enrols no other now.
func (w *world) checkInvitation(x *extra) {
	switch rivalWon := x.rival != nil && x.rival.enrolled != nil; {
	case x.enrolled != nil && rivalWon:
		w.abort(Invitations, "both %s and %s have enrolled with invitation %s", x, x.rival, x.code.ID())
	case x.enrolled != nil:
		w.mustBeRefused(x.machine, x.code, "was used by "+x.Name)
	case x.invitedIn < w.rounds:
	case w.isFromFormerPrimary(x):
	case rivalWon:
		w.count(&w.counts.Rare, rareRaceLost)
	case w.identityOf(w.servers(x.DC)[0]).Ledger.Usages()[x.code.ID()] != trust.Usage{}:
		w.abort(Enrolment, "invitation %s is spent, although it has enrolled no machine: %v", x.code.ID(), x.refusal)
	case !w.exempt(model.Undone, w.restoredInRound(x.DC)):
		w.abort(Enrolment, "%s is refused, although its invitation is unused: %v", x, x.refusal)
	}
}

// isFromFormerPrimary reports whether a site was refused because the datacenter that has invited it is no longer the primary.
func (w *world) isFromFormerPrimary(x *extra) bool {
	return w.exempt(model.FormerPrimary, x.role.FoundsSite() && strings.Contains(x.refusal.Error(), "has become the primary datacenter"))
}

func (w *world) restoredInRound(dc model.Datacenter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.record.Catalogs[dc], func(c model.Catalog) bool { return c.Restored && c.At >= w.roundBegan })
}

// isServing returns an error unless a machine and the datacenter that has invited it give current answers for each other.
func (w *world) isServing(x *extra) error {
	if x.agent == nil {
		return fmt.Errorf("%s has enrolled, but does not run", x)
	}
	server := w.servers(x.DC)[0]
	err := cmp.Or(resolves(server, x.instanceName(), x.machine), resolves(x.machine, server.node+".node."+x.DC.String(), server))
	if err != nil || x.role.FoundsSite() {
		return err
	}
	if id := w.identityOf(x.machine); id.Ledger.TokenGeneration() > 0 {
		err = w.secretsWork(x.machine, id.Derived(), x.DC, false)
	}
	return cmp.Or(err, w.credentialsWork(x.machine, x.DC, true))
}

// replacedSecretsAreEnded returns an error if a root has replaced the tokens in this round, and a former secret still works.
func (w *world) replacedSecretsAreEnded() error {
	for _, m := range w.active() {
		old := w.enrolment.before[m]
		if old == nil || (!w.enrolment.tokensReplaced && w.identityOf(m).Ledger.TokenGeneration() == old.Ledger.TokenGeneration()) {
			continue
		}
		for dc := range w.layout.datacenters() {
			if err := w.secretsWork(m, old.Secrets(), dc, false); err != nil {
				return fmt.Errorf("a new root has replaced the tokens, but %w", err)
			}
		}
	}
	return nil
}

// isLockedOut returns an error while anything on the disk of a revoked machine is of use.
func (w *world) isLockedOut(x *extra) error {
	keys := func(l *trust.Ledger) []string { return slices.Concat(l.LAN.Keys, l.WAN.Keys) }
	current := keys(w.identityOf(w.servers(x.DC)[0]).Ledger)
	for _, key := range slices.Concat(keys(x.enrolled.Identity.Ledger), keys(w.identityOf(x.machine).Ledger)) {
		if slices.Contains(current, key) {
			return fmt.Errorf("%s is revoked, and has a gossip key of its pool", x)
		}
	}
	if resolves(w.servers(x.DC)[0], x.instanceName(), x.machine) == nil {
		return fmt.Errorf("%s is revoked, and its service is in a current answer", x)
	}
	if x.role.FoundsSite() {
		return w.worksNowhere(x.machine, w.layout.trusted())
	}
	return w.worksNowhere(x.machine, []model.Datacenter{x.DC})
}

// worksNowhere returns an error if a token of m works in any site, or its certificate in one of those that it can dial.
func (w *world) worksNowhere(m *machine, dialed []model.Datacenter) (err error) {
	secrets := w.identityOf(m).Secrets()
	for dc := range w.layout.datacenters() {
		if slices.Contains(dialed, dc) {
			err = cmp.Or(err, w.credentialsWork(m, dc, false))
		} else {
			err = cmp.Or(err, w.secretsWork(m, secrets, dc, false))
		}
	}
	return err
}

// secretsWork returns an error unless all agents of a datacenter take, or else refuse, some tokens of the machine m.
func (w *world) secretsWork(m *machine, secrets trust.Tokens, dc model.Datacenter, want bool) error {
	status := http.StatusForbidden
	if want {
		status = http.StatusOK
	}
	for _, at := range w.all(dc) {
		for _, secret := range secrets.All() {
			if reply := request(w.t.Context(), at.agent, secret, http.MethodGet, "/v1/acl/token/self?stale", nil); reply.Code != status {
				return fmt.Errorf("%s answers %d instead of %d for a token of %s: %.200s", at, reply.Code, status, m, reply.Body)
			}
		}
	}
	return nil
}

// credentialsWork is secretsWork for the tokens and the certificate on the disk of a machine.
func (w *world) credentialsWork(m *machine, dc model.Datacenter, want bool) error {
	id := w.identityOf(m)
	if err := w.secretsWork(m, id.Secrets(), dc, want); err != nil {
		return err
	}
	cert, err := id.Certificate()
	w.onDisk(err)
	for _, addr := range w.serverPorts(dc) {
		// A refusal from another datacenter takes a round trip. If lost packets delay it, it looks like an acceptance, but a server
		// that really accepts the certificate does so each time.
		wait, tries := time.Second+2*w.layout.farRoundTrip(), 3
		if want {
			wait, tries = 100*lanDelay, 1
		}
		taken := true
		for ; taken && tries > 0; tries-- {
			c, err := m.host.Dial(w.t.Context(), addr)
			if err != nil {
				return err
			}
			taken = takesCertificate(c, cert, wait)
		}
		if taken != want {
			return fmt.Errorf("the server at %s takes the certificate of %s: %t; revoked: %[3]t", addr, m, !want)
		}
	}
	return nil
}

// takesCertificate reports whether a server keeps a connection open after the handshake. It closes c.
func takesCertificate(c net.Conn, cert *tls.Certificate, wait time.Duration) bool {
	defer c.Close()
	session := tls.Client(c, &tls.Config{
		InsecureSkipVerify:   true, // only the server's verdict matters
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
	})
	_ = c.SetDeadline(time.Now().Add(patience)) // a closed connection fails below
	err := session.Handshake()
	if err == nil { // the server sees the certificate only now
		_ = c.SetDeadline(time.Now().Add(wait))
		_, err = io.Copy(io.Discard, session)
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// keysAgree returns an error unless all agents have a certificate below the same root, and each pool has finished replacing its key.
func (w *world) keysAgree() error {
	machines, first := w.active(), w.identityOf(w.servers(dc1)[0]).Ledger
	if w.enrolment.rootReplaced && first.RootID() == w.enrolment.before[w.clients(dc1)[0]].Ledger.RootID() {
		return fmt.Errorf("%s has the root that was replaced", machines[0])
	}
	for _, x := range w.runningExtras() {
		if !x.revoked {
			machines = append(machines, x.machine)
		}
	}
	for _, m := range machines {
		id, server := w.identityOf(m), w.servers(m.DC)[0]
		if isExtraSite(id.Self.Site.Datacenter) {
			server = m
		}
		l := id.Ledger
		switch lan, wan := l.Exposures(id.Self.Site); {
		case l.RootID() != first.RootID():
			return fmt.Errorf("%s has another root than %s", m, machines[0])
		case id.NeedsRenewal(time.Now()):
			return fmt.Errorf("%s has no certificate below the newest root", m)
		case m.Server && !(l.LAN.Settled(lan) && l.WAN.Settled(wan)):
			return fmt.Errorf("%s has an outdated gossip key", m)
		case !slices.Equal(l.LAN.Keys, w.identityOf(server).Ledger.LAN.Keys):
			return fmt.Errorf("%s has other keys for the LAN pool than %s", m, server)
		case id.Self.HoldsRoot() && !slices.Equal(l.WAN.Keys, first.WAN.Keys):
			return fmt.Errorf("%s has other keys for the WAN pool than %s", m, machines[0])
		case !m.agent.gossipsOnlyWith(l.LAN.Keys[0]):
			return fmt.Errorf("%s gossips with other keys than its identity has", m)
		}
	}
	return nil
}
