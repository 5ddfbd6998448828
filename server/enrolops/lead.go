package enrolops

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/agent/identity"
	"consul.internal/gossip"
	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// The pause between the leader's passes ranges from shortestPause to idlePause. It is busyPause while work is pending.
const (
	shortestPause = 100 * time.Millisecond
	busyPause     = time.Second
	idlePause     = 30 * time.Second
)

// Lead makes raft, the tokens, the gossip keys and the pools agree with the ledger, until ctx is done. It runs on an enrolled leader.
func (s *Ops) Lead(ctx context.Context) {
	var keys rotation
	var warning logx.Throttle
	for ctx.Err() == nil {
		ws, began := memdb.NewWatchSet(), time.Now()
		ws.Add(s.keeper.State().Changed)
		s.version(ws)
		s.Store.State().ACLs(ws).Stamp()
		s.Store.State().ACLs(ws).TokenIndex() // a restore or the replication may bring a revoked token back
		busy, err := s.pass(ctx, &keys)
		if err != nil && ctx.Err() == nil && s.Store.IsLeader() && warning.Allow(time.Minute) {
			s.Log.Warn("could not update the records, tokens or gossip keys of the enrolled machines; retrying", zap.Error(err))
		}
		sleep.For(ctx, max(shortestPause, min(busyPause, 10*time.Since(began)))) // leaves the lock to enrolments
		pause := idlePause
		if busy || err != nil {
			pause = busyPause
		}
		wait, cancel := context.WithTimeout(ctx, pause)
		_ = ws.WatchCtx(wait) // a timeout starts a pass too
		cancel()
	}
}

func (s *Ops) pass(ctx context.Context, keys *rotation) (busy bool, _ error) {
	id, err := s.begin(ctx)
	if err != nil {
		return false, err
	}
	next, rotating := s.rotate(ctx, id, keys)
	next.Servers = id.Ledger.RevokingFormer(id.Self.Site, time.Now()).Servers
	err = errors.Join(s.deleteRevokedTokens(ctx), s.createPolicies(ctx, id), s.commit(ctx, next), s.deleteEnded(ctx))
	replaced := s.replaceSecrets(ctx, id)
	s.end()
	return s.removeRevoked(ctx, id) || rotating, errors.Join(err, replaced)
}

// removeRevoked takes revoked machines and sites out of the pools. It reports whether any remain. They cannot be removed before
// gossip marks them as failed, because they would refute the removal.
func (s *Ops) removeRevoked(ctx context.Context, id *identity.State) (waiting bool) {
	gone, goneSites, retaken := revokedNames(id)
	if len(gone)+len(goneSites)+len(retaken) == 0 && len(id.Ledger.RevokedServers()) == 0 {
		return false
	}
	for _, dc := range retaken {
		waiting = s.pools.ReadmitDatacenter(dc) != nil || waiting
	}
	began := time.Now()
	for _, m := range s.pools.Members(false) {
		if !gone[catalog.Fold(m.Name)] || gossip.Status(m.Status) == gossip.StatusLeft {
			continue
		}
		waiting = true
		// Each removal waits for its broadcast, and many of them must not delay the next step of the key's rotation.
		if gossip.Status(m.Status) == gossip.StatusFailed && time.Since(began) < busyPause {
			_ = s.pools.ForceLeave(ctx, &rpc.ForceLeaveRequest{Node: m.Name}) // the next pass tries again
		}
	}
	waiting = s.removeRevokedFromWAN(ctx, id) || waiting
	waiting = s.deregisterRevoked(ctx, gone) || waiting
	listed := slices.Clone(s.Datacenters())
	for _, m := range s.pools.Members(true) { // waits also expect a site whose servers have left
		if dc := m.Tags["dc"]; goneSites[dc] && !slices.Contains(listed, dc) {
			listed = append(listed, dc)
		}
	}
	for _, dc := range listed {
		if goneSites[dc] {
			waiting = true
			_ = s.pools.ForgetDatacenter(dc) // likewise
		}
	}
	return waiting
}

// recordedNames returns the folded names under which the machines appear in a pool, including revoked machines.
func (s *Ops) recordedNames(id *identity.State, wan bool) map[string]bool {
	names := map[string]bool{}
	for m := range id.Ledger.Machines() {
		if wan && m.Server {
			names[catalog.Fold(m.Name+"."+m.Site.Datacenter)] = true
		} else if !wan && m.Site == id.Self.Site {
			names[catalog.Fold(m.Name)] = true
		}
	}
	return names
}

// unenrolled returns the members of a pool that have no record. Only a cluster that existed before enrolment can have such
// members. In other clusters a thief could forge such a member, to keep the gossip key from being replaced.
func (s *Ops) unenrolled(id *identity.State, wan bool) (names []string) {
	if !id.Ledger.Adopted {
		return nil
	}
	recorded := s.recordedNames(id, wan)
	for _, m := range s.pools.Members(wan) {
		if gossip.Status(m.Status) != gossip.StatusLeft && !recorded[catalog.Fold(m.Name)] && !(wan && id.Branches[m.Tags["dc"]]) {
			names = append(names, m.Name)
		}
	}
	if !wan { // a server that has just started does not know all members yet
		_, checks := s.Store.State().MemberChecks(nil)
		for _, c := range checks {
			if !recorded[catalog.Fold(c.Node)] {
				names = append(names, c.Node)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
