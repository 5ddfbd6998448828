package identity

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

// This file decides whether machines accept a rebuilt site. docs/internals/rebuilds.md has the design.

const (
	// searchTimeout bounds a search for former servers. Two searches fit into one exchange.
	searchTimeout = 1800 * time.Millisecond
	// objectionTime is how long machines can object to a rebuild. It is longer than the pauses between their exchanges.
	objectionTime = longestPause + time.Second
)

// FoundServer is a server that has proved its identity.
type FoundServer struct {
	*trust.Machine
	Addr string
}

var errOnlyLooking = errors.New("only the server's certificate was wanted")

// FindServers returns the servers of a site that answer at the given addresses, and that l does not know to be revoked.
// It proves their identities by TLS handshakes, and sends nothing.
func FindServers(ctx context.Context, dial Dial, l *trust.Ledger, site trust.Site, addrs []string) (found []FoundServer) {
	key, err := trust.NewKey()
	if err != nil {
		return nil
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, addr := range distinct(addrs) {
		wg.Go(func() {
			_, _ = dial.exchange(ctx, addr, &trust.Identity{Key: key}, func(chain []*x509.Certificate) (*enroll.Offer, error) {
				if m, err := l.Recognize(chain); err == nil && m.Server && m.Site == site {
					mu.Lock()
					defer mu.Unlock()
					found = append(found, FoundServer{m, addr})
				}
				return nil, errOnlyLooking
			})
		})
	}
	wg.Wait()
	return found
}

// Inquire asks the server of another site at addr what it knows about the site of id. The inquiry changes nothing on that server.
func Inquire(ctx context.Context, dial Dial, id *trust.Identity, addr string) (peer *trust.Machine, _ *enroll.Answer, _ error) {
	out, err := dial.exchange(ctx, addr, id, func(chain []*x509.Certificate) (_ *enroll.Offer, err error) {
		if peer, err = id.Ledger.Recognize(chain); err != nil || !peer.HoldsRoot() || peer.Site == id.Self.Site {
			return nil, fault.Newf(fault.NoRoute, "it is not a trusted server of another datacenter")
		}
		return &enroll.Offer{Inquiry: true, Ledger: new(trust.Ledger)}, nil
	})
	return peer, out, err
}

// witness reports whether this machine can reach any of the servers that it trusts for a site.
// It dials them, and also makes an RPC, which can travel over a link or a relay.
func (k *Keeper) witness(ctx context.Context, site trust.Site) enroll.Witness {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := k.State()
	addrs, dial := k.addresses(site.Datacenter)
	var called error
	var wg sync.WaitGroup
	wg.Go(func() {
		options := rpc.ReadOptions{Target: rpc.Target{Datacenter: site.Datacenter}, Consistency: rpc.Stale}
		_, called = rpc.Call(ctx, k.deps.Caller, rpc.EnrolWatch, &rpc.EnrolWatchRequest{ReadOptions: options})
	})
	found := FindServers(ctx, dial, s.Ledger, site, addrs)
	wg.Wait()
	if called == nil || slices.ContainsFunc(found, func(o FoundServer) bool { return !s.Ledger.IsOfUnknownRebuild(o.Machine) }) {
		return enroll.ReachesFormer
	}
	return enroll.ReachesNone
}

// answerInquiry tells the server of a pending rebuild whether this machine can reach the former servers of that server's site.
func (k *Keeper) answerInquiry(ctx context.Context, peer *trust.Machine) *enroll.Answer {
	l := k.State().Ledger
	out := &enroll.Answer{Ledger: new(trust.Ledger), Epoch: l.EpochOf(peer.Site), Witness: enroll.Follows}
	if l.IsOfUnknownRebuild(peer) {
		out.Witness = k.witness(ctx, peer.Site)
	}
	return out
}

// rebuildPoll collects what the machines say about a pending rebuild.
// One machine's report is not enough, because a machine that was off may know only servers that have been replaced since.
type rebuildPoll struct {
	objector atomic.Pointer[trust.Machine] // its exchange has found a former server, which the leader may not know yet

	mu    sync.Mutex
	began time.Time       // when the first machine has reached no former server
	heard map[string]bool // the IDs of those client agents, and of the sites of those servers
}

// add records that a machine cannot reach any former server.
// It reports whether all machines in l have reported the same, or have had time to object.
func (p *rebuildPoll) add(l *trust.Ledger, own trust.Site, peer *trust.Machine) (over bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.heard == nil {
		p.began, p.heard = time.Now(), map[string]bool{}
	}
	if peer.Server {
		p.heard[peer.Site.ID] = true
	} else if l.Clients[peer.ID()] != nil {
		p.heard[peer.ID()] = true
	}
	if time.Since(p.began) >= objectionTime {
		return true
	}
	for id, m := range l.Clients {
		if !p.heard[id] && m.Epoch < l.Rebuild.Epoch && !l.IsRevoked(m) {
			return false
		}
	}
	return !slices.ContainsFunc(l.Sites(), func(site trust.Site) bool { return site != own && !p.heard[site.ID] })
}

// decideRebuild returns nil if peer may receive the ledger of this server's site. A pending rebuild is decided by the machines that have
// not accepted it yet, together with this server's own search.
func (k *Keeper) decideRebuild(ctx context.Context, peer *trust.Machine, w enroll.Witness) error {
	s := k.State()
	switch r := s.Ledger.Rebuild; {
	case w == enroll.Follows:
		return nil
	case r.State != trust.Pending:
	case w == enroll.ReachesFormer:
		k.propose(ctx, peer, trust.Void)
	case !k.poll.add(s.Ledger, s.Self.Site, peer):
	case k.reachesFormer(ctx, r):
		k.propose(ctx, peer, trust.Void)
	case ctx.Err() == nil:
		k.propose(ctx, peer, trust.Final)
	}
	switch k.State().Ledger.Rebuild.State {
	case trust.Pending:
		return fault.Newf(fault.Unavailable, "server %s is from a rebuild, and is still checking whether a former server answers", s.Self.Name)
	case trust.Void:
		return fault.Newf(fault.Unavailable, "server %s belongs to a rebuild that was cancelled because a former server responded", s.Self.Name)
	}
	return nil
}

func (k *Keeper) reachesFormer(ctx context.Context, r trust.Rebuild) bool {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := k.State()
	withoutRevocations := &trust.Ledger{Roots: s.Ledger.Roots}
	found := FindServers(ctx, k.deps.Dial, withoutRevocations, s.Self.Site, r.Former)
	return slices.ContainsFunc(found, func(o FoundServer) bool { return o.Epoch < r.Epoch })
}

// repeatObjection passes on an objection that the leader has missed. The objecting machine has a live site, and need not ask again.
func (k *Keeper) repeatObjection(ctx context.Context) {
	if peer := k.poll.objector.Load(); peer != nil && k.State().Ledger.Rebuild.State == trust.Pending {
		k.propose(ctx, peer, trust.Void)
	}
}

// propose asks the leader to end a pending rebuild, and adopts the outcome. After an error, the next exchange proposes again.
func (k *Keeper) propose(ctx context.Context, peer *trust.Machine, state trust.RebuildState) {
	if state == trust.Void {
		k.poll.objector.Store(peer)
	} else if k.poll.objector.Load() != nil {
		state = trust.Void
	}
	s := k.State()
	proposal := trust.Verdict{Epoch: s.Ledger.Rebuild.Epoch, State: state}
	out, err := k.admit(ctx, "", rpc.AdmitRequest{Machine: s.Self, Seed: s.Seed(), Fetches: true, Verdict: proposal})
	if err != nil {
		k.log.Debug("the leader could not record the outcome of the rebuild; retrying", zap.Error(err))
		return
	}
	verdict := cmp.Or(out.Verdict, proposal)
	k.change(func(id *trust.Identity) {
		id.Ledger = id.Ledger.Merge(&trust.Ledger{Rebuild: id.Ledger.Rebuild.Conclude(verdict)})
	})
	if verdict.State == trust.Final {
		k.log.Info("the rebuild is final, because no former server answers", zap.String("checked_with", peer.Name))
		return
	}
	k.log.Error(`the rebuild is void, because a former server answers; no machine will follow it. Switch this server off, `+
		`or see "A former server answers" in docs/guides/rebuild.md`, zap.String("checked_with", peer.Name))
}

// inquire lets the server of another site at addr decide a pending rebuild, before this server tells it anything.
func (k *Keeper) inquire(ctx context.Context, dial Dial, addr string) error {
	s := k.State()
	if state := s.Ledger.Rebuild.State; state != trust.Pending && state != trust.Void {
		return nil
	}
	peer, out, err := Inquire(ctx, dial, s.Identity, addr)
	if err != nil {
		return err
	}
	return k.decideRebuild(ctx, peer, out.Witness)
}

// meetJoinedSite makes one exchange with the datacenter given to "init -restore -join", which may be newer than the snapshot.
func (k *Keeper) meetJoinedSite(ctx context.Context) {
	for round := 0; k.Find(ctx, k.deps.JoinHosts(true), true) != nil && sleep.For(ctx, sleep.Backoff(round, firstPause, longestPause)); {
		round++
	}
}

// HearBeacon accepts a packet from the gossip port that may be a beacon. It does not block.
func (k *Keeper) HearBeacon(packet []byte) {
	select {
	case k.beacons <- packet:
	default: // the leader repeats it
	}
}

// followBeacons makes an exchange with each server that announces itself in a beacon, until ctx is done.
func (k *Keeper) followBeacons(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case packet := <-k.beacons:
			if addr, err := k.State().ReadBeacon(packet); err == nil {
				k.askServer(ctx, addr.String())
			}
			sleep.For(ctx, firstPause) // bounds the work that strangers can cause
		}
	}
}
