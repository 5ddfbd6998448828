package judge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"consul.internal/agent/identity"
	errkind "consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file has "consul init -restore" (docs/guides/rebuild.md).

// recovery returns the command line that rebuilds a site from its last backup, on the machine m.
func (w *world) recovery(m *machine) identity.Recovery {
	backup, _, err := identity.ReadBackup(bytes.NewReader(w.backups[m.DC]))
	w.onDisk(err)
	r := identity.Recovery{
		Backup: backup, Name: m.node, Primary: w.primary.String(), Dial: m.host.Dial, DialHub: m.host.Dial,
		Warn: func(text string) { w.note("        init -restore warns: %s", text) },
	}
	if w.layout.isBranch(m.DC) {
		r.Join = w.serverPorts(w.layout.Hub)[:1]
		return r
	}
	others := w.where(func(s *machine) bool { return s.Server && s.DC != m.DC && !w.linked(s) })
	// A revoked site has lost touch with the other sites, so it cannot introduce them to the new server.
	extras := w.runningExtras()
	slices.SortStableFunc(extras, func(a, b *extra) int { return min(a.revokedIn, 1) - min(b.revokedIn, 1) })
	for _, x := range extras {
		if x.role == trust.NewDatacenter && len(others) == 0 {
			others = append(others, x.machine)
		}
	}
	if len(others) > 0 {
		r.Join = []string{pick(w.random, others).ip}
	}
	return r
}

func (w *world) initRestore(m *machine, r identity.Recovery) (e *identity.EnrolResult, err error) {
	err = w.attempt(w.t.Context(), "init -restore", m, fmt.Sprintf("as %s, -join=%v, -force=%t", r.Name, r.Join, r.Force),
		func(ctx context.Context) (err error) {
			e, err = identity.Recover(ctx, r)
			return err
		})
	return e, err
}

// outdateBackup does what a snapshot cannot know: it replaces a server, or the gossip key, or neither.
func (w *world) outdateBackup(dc model.Datacenter) {
	if w.random.IntN(2) == 0 {
		w.replaceServer(pick(w.random, w.servers(dc)))
		w.by(Return, w.now()+poolLimit, w.allHaveReturned)
	}
	if w.random.IntN(2) == 0 {
		w.replaceGossipKey(dc)
	}
	w.commands.Wait()
}

// replaceGossipKey enrols a machine that never starts, and revokes it. It returns when a client agent has only the next key.
func (w *world) replaceGossipKey(dc model.Datacenter) {
	server, client := w.servers(dc)[0], w.clients(dc)[0]
	old, a := client.agent.Identity().Ledger.LAN.Keys[0], identity.Application{Name: fmt.Sprintf("unused%d", w.rounds), Key: w.newKey()}
	w.await(func() (err error) {
		if a.Code, err = w.invite(server, forClient()); err == nil {
			_, err = identity.Enrol(w.t.Context(), client.host.Dial, a)
		}
		return err
	})
	w.insist("revoke", server, put(mayEnrol, "/v1/enrolment/revoke", object{"Node": a.Name}))
	w.by(Keys, w.now()+2*followLimit, func() error {
		if slices.Contains(client.agent.Identity().Ledger.LAN.Keys, old) {
			return fmt.Errorf("%s has a gossip key that the revoked machine %s knows", client, a.Name)
		}
		return nil
	})
}

// rebuildSite loses all servers of a site with their identities, and rebuilds it on a new machine.
func (w *world) rebuildSite() { w.rebuildFromBackup(false) }

// rebuildStolenSite rebuilds a site with -force, while its former servers run.
func (w *world) rebuildStolenSite() { w.rebuildFromBackup(true) }

func (w *world) rebuildFromBackup(stolen bool) {
	dc := pick(w.random, []model.Datacenter{w.primary, w.anyDatacenter()})
	w.focus = dc
	w.outdateBackup(dc)
	servers, moves := w.servers(dc), stolen || w.random.IntN(2) == 0
	first := servers[0]
	w.destroy(dc, func(m *machine) {
		if m != first || moves {
			w.retire(m)
		} else if f := w.retireKeepingAddress(m); w.random.IntN(2) == 0 {
			w.change(func() { m.node = f.node })
		}
	})
	formers := w.formersOf(dc, w.rounds)
	var switchOff undo
	if stolen {
		w.closeLedger() // the former servers would acknowledge writes
		switchOff = w.switchOn(formers)
	}
	w.sleep(0, 14)

	r := w.recovery(first)
	r.Force = stolen
	w.changesServers(dc.String())
	var e *identity.EnrolResult
	w.by(Rebuild, w.now()+recoveryLimit, func() (err error) {
		e, err = w.initRestore(first, r)
		return err
	})
	w.checkKeyWins(dc, e.Identity.Ledger.LAN)
	setAstray := func(astray bool) {
		for _, m := range w.clients(dc) {
			w.change(func() { m.astray = astray })
		}
	}
	setAstray(true)
	w.change(func() { first.unlisted = true })
	w.placeBackup(first)
	w.install(first, e)
	for _, m := range servers[1:] {
		w.change(func() { m.spare.Store(true) })
	}
	deadline := w.now() + followLimit
	w.followGuideAfterRebuild(first, moves)
	w.by(Return, deadline, w.allHaveReturned)
	setAstray(false)
	w.awaitRestore(dc)
	w.change(func() { w.ledger.open = true })
	w.checkSitesNotDenied(first)
	w.joinExtrasAfterRebuild(first, moves)

	if !stolen && w.random.IntN(2) == 0 {
		switchOff = w.switchOn(formers)
	}
	for range servers[1:] {
		w.addServer(dc)
	}
	if switchOff != nil {
		w.sleep(5, 15)
		w.by(Revocations, w.now()+followLimit, w.formersAreLockedOut)
		switchOff()
	}
}

// checkKeyWins checks that the gossip key of a rebuild is later than that of each client agent (docs/internals/rebuilds.md). The agents
// return even if it is not, because the repair for old disks then replaces the key.
func (w *world) checkKeyWins(dc model.Datacenter, rebuilt trust.Keyring) {
	for _, m := range w.clients(dc) {
		if has := w.identityOf(m).Ledger.LAN.Generation; has >= rebuilt.Generation {
			w.abort(Keys, "the gossip key of the rebuild has generation %d, but %s has generation %d", rebuilt.Generation, m, has)
		}
	}
}

// followGuideAfterRebuild does what "A site has lost all its servers" asks of the operator, and no more.
func (w *world) followGuideAfterRebuild(first *machine, moved bool) {
	path := "/v1/acl/token/" + w.identityOf(first).Self.Accessors.Agent
	var token object
	w.decode(w.must(first, http.MethodGet, path, nil), &token)
	var services []object
	for _, name := range allowedServices() {
		services = append(services, object{"ServiceName": name})
	}
	token["ServiceIdentities"] = services
	w.insist("acl token update", first, put(mayManageACLs, path, token))
	w.by(Return, w.now()+recoveryLimit, func() error { return w.catalogHas(first) })
	w.change(func() { first.unlisted = false })

	for _, m := range w.dialers() {
		if moved && first.DC == w.layout.Hub {
			w.await(func() error { return w.join(m, first) })
		}
	}
}

// joinExtrasAfterRebuild does the same for the extra machines that cannot find the new server.
func (w *world) joinExtrasAfterRebuild(first *machine, moved bool) {
	for _, x := range w.enrolment.extras {
		if x.DC != first.DC || x.enrolled == nil {
			continue
		}
		x.missedBackup = x.invitedIn == w.rounds
		if x.revokedIn == w.rounds {
			x.revoked = false // the round's end repeats the command
		}
		unknown := x.role == trust.NewBranch || (x.role == trust.Client && x.invitedIn == w.rounds)
		if !moved || !unknown || x.revoked || w.running(x.machine) == nil {
			continue
		}
		w.await(func() error {
			err := w.join(x.machine, first)
			if err != nil && x.revokedIn > 0 && strings.Contains(err.Error(), "is revoked") { // another datacenter has remembered it
				return nil
			}
			return err
		})
	}
}

// rehearse tries a backup on a spare machine, beside the live site. The command must refuse. If the machine has no network until
// the command has ended, no other machine may follow it.
func (w *world) rehearse() {
	dc := w.anyDatacenter()
	w.outdateBackup(dc)
	spare := w.newAside(fmt.Sprintf("%s-spare%d", dc, w.rounds), pick(w.random, w.servers(dc)))
	r := w.recovery(spare)
	reachesLive := len(r.Join) > 0 || slices.ContainsFunc(w.serverPorts(dc), func(addr string) bool { return slices.Contains(r.Backup.Servers, addr) })
	if _, err := w.initRestore(spare, r); reachesLive && !errors.Is(err, errkind.Conflict) {
		w.abort(Rebuild, "init -restore is not refused beside the live site %s: %v", dc, err)
	}

	r.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("the cable is not plugged in") }
	r.DialHub = r.Dial
	e, err := w.initRestore(spare, r)
	if err != nil {
		w.abort(Rebuild, "init -restore fails on a machine without a network: %v", err)
	}
	w.onDisk(identity.Save(w.identityDir(spare), e.Identity))
	spare.args = append(w.asideArguments(spare, e), "-restore="+w.saveBackup(dc))
	end := w.take("rehearsal connected", []*machine{spare}, func(m *machine) { w.onDisk(w.startAside(m)) }, w.stopAside)
	w.by(Rebuild, w.now()+followLimit, func() error {
		if state := spare.agent.Identity().Ledger.Rebuild.State; state != trust.Void {
			return fmt.Errorf("the rebuild beside the live site %s has the state %d, and is not void", dc, state)
		}
		return nil
	})
	w.sleep(5, 15)
	w.by(Rebuild, w.now()+followLimit, w.allHaveReturned)
	end()
}
