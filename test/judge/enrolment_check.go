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
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file checks the promises of enrolment ("Stolen machines" in SECURITY.md).

// settleEnrolment repeats the commands that the faults have interrupted, and then checks each extra machine of the whole run.
func (w *world) settleEnrolment() {
	invited := slices.DeleteFunc(slices.Clone(w.enrolment.extras), func(x *extra) bool { return x.code == nil })
	for _, x := range invited {
		x.code.Servers = w.serverPorts(x.DC) // a server may have moved
		if x.enrolled == nil && x.refusal == nil {
			w.await(func() error { return w.tryEnrolment(w.t.Context(), x, commandLimit) })
		}
		if x.revokedIn > 0 && !x.revoked {
			w.insist("revoke", w.servers(x.DC)[0], revocationOf(x))
			x.revoked = true
		}
	}
	deadline := w.now() + followLimit
	w.by(Keys, deadline, w.keysAgree)
	for _, x := range invited {
		w.checkInvitation(x)
		if x.revoked {
			w.by(Revocations, deadline, func() error { return w.isLockedOut(x) })
		} else if x.enrolled != nil {
			w.by(Enrolment, deadline, func() error { return w.isServing(x) })
		}
	}
}

// checkInvitation checks that the invitation of a machine has enrolled one machine, and that it enrols no other now.
func (w *world) checkInvitation(x *extra) {
	switch rivalWon := x.rival != nil && x.rival.enrolled != nil; {
	case x.enrolled != nil && rivalWon:
		w.abort(Invitations, "both %s and %s have enrolled with invitation %s", x, x.rival, x.code.ID())
	case x.enrolled != nil:
		w.await(func() error {
			_, err := identity.Enrol(w.t.Context(), x.host.Dial, identity.Application{Code: x.code, Name: "latecomer", Key: w.newKey()})
			if err == nil {
				w.abort(Invitations, "invitation %s has enrolled %s, and now a second machine", x.code.ID(), x)
			}
			if identity.IsRefusal(err) {
				return nil
			}
			return err
		})
	case x.invitedIn < w.rounds:
	case rivalWon:
		w.count(&w.counts.Rare, rareRaceLost)
	case w.identityOf(w.servers(x.DC)[0]).Ledger.Usages()[x.code.ID()] != trust.Usage{}:
		w.abort(Enrolment, "invitation %s is spent, although it has enrolled no machine: %v", x.code.ID(), x.refusal)
	case !w.restoredInRound(x.DC): // a restore undoes the writes since the backup (docs/guides/backup.md)
		w.abort(Enrolment, "%s is refused, although its invitation is unused: %v", x, x.refusal)
	}
}

func (w *world) restoredInRound(dc model.Datacenter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.record.Catalogs[dc], func(c model.Catalog) bool { return c.Restored && c.At >= w.roundBegan })
}

func (w *world) isRegistered(x *extra) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.truth[x.DC].catalog.Healthy[extraService], func(i model.Instance) bool { return i.Addr == *x.nic.Load() })
}

// isServing returns an error unless a machine has a healthy service in the catalog, and gives a current answer for its own name.
func (w *world) isServing(x *extra) error {
	if x.agent == nil || !w.isRegistered(x) {
		return fmt.Errorf("%s has enrolled, but its service is not healthy in the catalog", x)
	}
	a := model.Answer{Name: w.namer(x.DC).in(x.DC, "", x.Name+".node", model.Target{})}
	if err := dig(x.agent, &a); err != nil || a.Stale || !slices.Contains(a.Addrs, *x.nic.Load()) {
		return errors.Join(fmt.Errorf("%s answers %s with %v", x, a.Name.Text, &a), err)
	}
	return cmp.Or(w.firstSecretsAreEnded(x), w.credentialsWork(x, true))
}

// firstSecretsAreEnded returns an error if a root has replaced the tokens, and a server still accepts a derived secret of the machine.
func (w *world) firstSecretsAreEnded(x *extra) error {
	id := w.identityOf(x.machine)
	if id.Ledger.TokenGeneration() == 0 {
		return nil
	}
	for _, m := range w.servers(x.DC) {
		for _, secret := range id.Derived().All() {
			if reply := request(w.t.Context(), m.agent, secret, http.MethodGet, "/v1/acl/token/self?stale", nil); reply.Code == http.StatusOK {
				return fmt.Errorf("%s accepts a secret of %s that a new root has replaced", m, x)
			}
		}
	}
	return nil
}

// isLockedOut returns an error while anything on the disk of a revoked machine is of use.
func (w *world) isLockedOut(x *extra) error {
	current := w.identityOf(w.servers(x.DC)[0]).Ledger.LAN.Keys
	for _, key := range slices.Concat(x.enrolled.Ledger.LAN.Keys, w.identityOf(x.machine).Ledger.LAN.Keys) {
		if slices.Contains(current, key) {
			return fmt.Errorf("%s is revoked, and has a gossip key of its pool", x)
		}
	}
	if w.isRegistered(x) {
		return fmt.Errorf("%s is revoked, and its service is healthy in the catalog", x)
	}
	return w.credentialsWork(x, false)
}

// credentialsWork returns an error unless the whole datacenter takes, or else refuses, the tokens and the certificate of a machine.
func (w *world) credentialsWork(x *extra, want bool) error {
	id, status := w.identityOf(x.machine), http.StatusForbidden
	if want {
		status = http.StatusOK
	}
	for _, m := range w.all(x.DC) {
		for _, secret := range id.Secrets().All() {
			if reply := request(w.t.Context(), m.agent, secret, http.MethodGet, "/v1/acl/token/self?stale", nil); reply.Code != status {
				return fmt.Errorf("%s answers %d for a token of %s; revoked: %t", m, reply.Code, x, !want)
			}
		}
	}
	cert, err := id.Certificate()
	w.onDisk(err)
	for _, addr := range w.serverPorts(x.DC) {
		c, err := x.host.Dial(w.t.Context(), addr)
		if err != nil {
			return err
		}
		if takesCertificate(c, cert) != want {
			return fmt.Errorf("the server at %s takes the certificate of %s: %t; revoked: %[3]t", addr, x, !want)
		}
	}
	return nil
}

// takesCertificate reports whether a server keeps a connection open after the handshake. It closes c.
func takesCertificate(c net.Conn, cert *tls.Certificate) bool {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(100 * lanDelay)) // a closed connection fails below
	_, err := io.Copy(io.Discard, tls.Client(c, &tls.Config{
		InsecureSkipVerify:   true, // only the server's verdict matters
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
	}))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// keysAgree returns an error unless all agents have a certificate below the same root, and each pool has finished replacing its key.
func (w *world) keysAgree() error {
	machines, first := slices.Clone(w.machines), w.identityOf(w.machines[0]).Ledger
	if w.enrolment.rootReplaced && first.RootID() == w.enrolment.root {
		return fmt.Errorf("%s has the root that was replaced", machines[0])
	}
	for _, x := range w.runningExtras() {
		if !x.revoked {
			machines = append(machines, x.machine)
		}
	}
	for _, m := range machines {
		id, server := w.identityOf(m), w.servers(m.DC)[0]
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
		case m.Server && !slices.Equal(l.WAN.Keys, first.WAN.Keys):
			return fmt.Errorf("%s has other keys for the WAN pool than %s", m, machines[0])
		case !m.agent.GossipsOnlyWith(l.LAN.Keys[0]):
			return fmt.Errorf("%s gossips with other keys than its identity has", m)
		}
	}
	return nil
}
