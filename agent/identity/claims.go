package identity

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

// This file applies the rules for peers that are behind on roots. Package trust explains them.

// source is a server from which a ledger has come.
type source struct {
	*trust.Machine
	chain     []*x509.Certificate
	abandoned []string // its trust.Identity.Abandoned
}

// isBehind reports whether id must distrust the source. An operator's confirmation, at either end, makes a rival root acceptable.
func (s *source) isBehind(id *trust.Identity) bool {
	if !id.Ledger.IsBehind(s.chain) {
		return false
	}
	rival := id.Ledger.RivalRoot(s.chain)
	return rival == "" || (rival != id.ConfirmedRoot && !slices.Contains(s.abandoned, id.Ledger.RootID()))
}

// isHeld reports whether the source must get no secrets, because it is behind, and it or its site has claims.
func (s *source) isHeld(id *trust.Identity) bool {
	_, claims := id.Unconfirmed[s.ID()]
	return (claims || id.HoldsSite(s.Site)) && s.isBehind(id)
}

// receive merges what a source has sent. From a source that is behind, it only notes the claims.
// It takes nothing and returns false if a revocation or a new root has locked the source out since the handshake.
func (k *Keeper) receive(id *trust.Identity, from *source, l *trust.Ledger) (recognized bool) {
	if _, err := id.Ledger.Recognize(from.chain); err != nil {
		return false
	}
	l = l.For(from.Machine, &id.Self)
	var claims trust.Claims
	if from.isBehind(id) {
		claims = id.Ledger.ClaimsOf(l)
		if rival := id.Ledger.RivalRoot(from.chain); !slices.Contains(id.Abandoned, rival) {
			claims.Root = rival
		}
	} else {
		k.mergeCurrent(id, l)
		for server, c := range id.Unconfirmed {
			if slices.Contains(from.abandoned, c.Root) {
				c.Root = ""
				k.setClaims(id, server, c)
			}
		}
	}
	k.setClaims(id, from.ID(), claims)
	return true
}

// mergeCurrent merges a ledger that is not behind. What a new root drops from the machine's own ledger awaits a confirmation.
func (k *Keeper) mergeCurrent(id *trust.Identity, l *trust.Ledger) {
	old := id.Ledger
	var dropped trust.Claims
	id.Ledger, dropped = old.Receive(l, &id.Self)
	k.addOwnClaims(id, dropped)
	if !old.HasOlderRoot(id.Ledger) {
		return
	}
	present := id.Ledger.RootIDs()
	if lost := slices.DeleteFunc(old.RootIDs(), func(root string) bool { return slices.Contains(present, root) }); len(lost) > 0 {
		id.Abandoned = lost
	}
}

// addOwnClaims adds to the claims that come from this server's own past or from its copy in raft.
func (k *Keeper) addOwnClaims(id *trust.Identity, more trust.Claims) {
	if !more.IsEmpty() {
		all := id.Unconfirmed[id.Self.ID()].Ledger().Merge(more.Ledger())
		k.setClaims(id, id.Self.ID(), id.Ledger.ClaimsOf(all))
	}
}

// setClaims replaces the claims of a server. A client agent keeps no claims, because its servers decide about them.
func (k *Keeper) setClaims(id *trust.Identity, server string, c trust.Claims) {
	if !id.Self.Server || sameClaims(id.Unconfirmed[server], c) {
		return
	}
	id.Unconfirmed = maps.Collect(maps.All(id.Unconfirmed))
	if c.IsEmpty() {
		delete(id.Unconfirmed, server)
		return
	}
	id.Unconfirmed[server] = c
	k.log.Warn(`a server that has missed the new root knows of changes, which have no effect until you confirm them; run "consul status"`,
		zap.String("server", nameOf(id, server)), zap.Strings("changes", id.Ledger.Describe(c)))
}

func sameClaims(a, b trust.Claims) bool { return a.Code() == b.Code() }

func nameOf(id *trust.Identity, server string) string {
	if m := id.Ledger.Servers[server]; m != nil {
		return m.Name
	}
	return server
}

// pruneClaims removes the claims that the ledger contains by now, and those of revoked servers.
func (k *Keeper) pruneClaims(id *trust.Identity) {
	for server, c := range id.Unconfirmed {
		var rest trust.Claims
		if m := id.Ledger.Servers[server]; m != nil && !id.Ledger.IsRevoked(m) {
			rest = id.Ledger.ClaimsOf(c.Ledger())
			if c.Root != id.ConfirmedRoot && !slices.Contains(id.Ledger.RootIDs(), c.Root) {
				rest.Root = c.Root
			}
		}
		k.setClaims(id, server, rest)
	}
}

// MergeStored merges the copy in raft, which must have all records if its root is not the ledger's. It reports whether it has
// taken everything. A copy that is behind supplies only what concerns the site's client agents.
func (k *Keeper) MergeStored(l *trust.Ledger) (complete bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	own := k.State().Ledger
	complete = !l.HasOlderRoot(own)
	var clients []*trust.Machine
	if complete {
		clients = own.OnlyNewClients(l)
	}
	k.changeLocked(func(id *trust.Identity) {
		if complete {
			k.mergeCurrent(id, l)
			return
		}
		claims := own.ClaimsOf(l)
		id.Ledger = own.Merge(&trust.Ledger{Clients: l.Clients, Cancelled: l.Cancelled, LAN: l.LAN, Rollback: l.Rollback})
		k.addOwnClaims(id, claims)
	}, clients)
	return complete
}

// screen receives a ledger, and returns the state that decides what the source may get.
func (k *Keeper) screen(from *source, l *trust.Ledger) *State {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.changeLocked(func(id *trust.Identity) { k.receive(id, from, l) }, nil)
	return k.State()
}

// heldError says that a peer withholds its new root from this server.
type heldError struct{ server, datacenter string }

func (e heldError) Error() string { return fmt.Sprintf("server %s of %s", e.server, e.datacenter) }

func isHold(err error) bool {
	_, held := errors.AsType[heldError](err)
	return held
}

// staleRefusal is a refusal by a peer that is behind. It says nothing about this machine, because that peer may follow a thief.
type staleRefusal struct{ trust.StaleRefusal }

func (e staleRefusal) Error() string {
	return fmt.Sprintf("server %s of %s has a replaced root, and refuses this machine", e.Server, e.Datacenter)
}

// isObstacle reports whether an exchange has failed for a reason that the status must show, although it is no valid refusal.
func isObstacle(err error) bool {
	_, refused := errors.AsType[staleRefusal](err)
	return isHold(err) || refused
}

// unconfirmed describes the claims for the status.
func (s *State) unconfirmed() (all []trust.Unconfirmed) {
	for _, server := range slices.Sorted(maps.Keys(s.Unconfirmed)) {
		if c, m := s.Unconfirmed[server], s.Ledger.Servers[server]; m != nil {
			all = append(all, trust.Unconfirmed{Code: c.Code(), Server: m.Name, Datacenter: m.Site.Datacenter, Changes: s.Ledger.Describe(c)})
		}
	}
	return all
}

// Confirm ends what the status reports under a code. Claims take effect, unless discard is set. The caller must have checked that
// an administrator asks for it.
func (k *Keeper) Confirm(code string, discard bool) error {
	if r := k.State().Ledger.Rollback; discard && r.IsOpen() && r.Code() == code {
		return fault.Newf(fault.Invalid, "the code %.30q belongs to a rollback, which cannot be discarded: "+
			`follow the advice of "consul status", and then confirm without -discard`, code)
	}
	found := false
	k.change(func(id *trust.Identity) {
		if r := id.Ledger.Rollback; r.IsOpen() && r.Code() == code {
			r.Confirmed, found = true, true
			id.Ledger = id.Ledger.Merge(&trust.Ledger{Rollback: r})
		}
		for server, c := range id.Unconfirmed {
			if c.Code() != code {
				continue
			}
			found = true
			k.log.Info("an operator has decided about the changes of a server that has missed the new root",
				zap.String("server", nameOf(id, server)), zap.Strings("changes", id.Ledger.Describe(c)), zap.Bool("discarded", discard))
			k.setClaims(id, server, trust.Claims{})
			if !discard {
				id.Ledger, id.ConfirmedRoot = id.Ledger.Merge(c.Ledger()), cmp.Or(c.Root, id.ConfirmedRoot)
			}
		}
	})
	if !found {
		return fault.Newf(fault.NotFound, `nothing awaits the code %.30q at %s: run "consul status" again, and confirm on the server that shows the code`,
			code, k.State().Self.Name)
	}
	return nil
}

// Gather makes an exchange with each server outside the branches, until ctx is done. The leader calls it before it creates a root,
// because an enrolment or a revocation that arrives after that needs a confirmation.
func (k *Keeper) Gather(ctx context.Context) {
	var wg sync.WaitGroup
	for _, site := range k.State().Ledger.Sites() {
		if site.Branch || !k.open.Load() {
			continue
		}
		addrs, dial := k.addresses(site.Datacenter)
		for _, addr := range addrs {
			wg.Go(func() {
				if peer, out, err := k.exchangeAt(ctx, dial, addr, site.Datacenter); err == nil {
					k.screen(peer, out.Ledger)
				}
			})
		}
	}
	wg.Wait()
}
