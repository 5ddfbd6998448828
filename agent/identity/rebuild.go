package identity

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

// This file decides whether machines follow a rebuild. docs/internals/rebuilds.md has the design.

// searchTimeout is how long a search for former servers takes at most. Two of them fit into one exchange.
const searchTimeout = 1800 * time.Millisecond

// Sighting is a server that has proved its identity.
type Sighting struct {
	*trust.Machine
	Addr string
}

var errOnlyLooking = errors.New("only the server's certificate was wanted")

// FindServers returns the servers of a site that answer at the given addresses, and that l does not know to be revoked.
// It proves their identities by TLS handshakes, and sends nothing.
func FindServers(ctx context.Context, dial Dial, l *trust.Ledger, site trust.Site, addrs []string) (found []Sighting) {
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
					found = append(found, Sighting{m, addr})
				}
				return nil, errOnlyLooking
			})
		})
	}
	wg.Wait()
	return found
}

// Inquire asks the server of another site at addr what it knows about the site of id. That changes nothing there.
func Inquire(ctx context.Context, dial Dial, id *trust.Identity, addr string) (*enroll.Answer, error) {
	return dial.exchange(ctx, addr, id, func(chain []*x509.Certificate) (*enroll.Offer, error) {
		if peer, err := id.Ledger.Recognize(chain); err != nil || !peer.HoldsRoot() || peer.Site == id.Self.Site {
			return nil, fault.Newf(fault.NoRoute, "it is not a trusted server of another datacenter")
		}
		return &enroll.Offer{Inquiry: true, Ledger: new(trust.Ledger)}, nil
	})
}

// witness says whether this machine reaches one of the servers that it trusts for a site. It dials them, and also makes a call,
// which can take a link or a relay.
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
	if called == nil || slices.ContainsFunc(found, func(o Sighting) bool { return !s.Ledger.IsOfUnknownRebuild(o.Machine) }) {
		return enroll.ReachesFormer
	}
	return enroll.ReachesNone
}

// answerInquiry tells the server of a pending rebuild whether the former servers of its site answer here.
func (k *Keeper) answerInquiry(ctx context.Context, peer *trust.Machine) *enroll.Answer {
	l := k.State().Ledger
	out := &enroll.Answer{Ledger: new(trust.Ledger), Epoch: l.EpochOf(peer.Site), Witness: enroll.Follows}
	if l.IsOfUnknownRebuild(peer) {
		out.Witness = k.witness(ctx, peer.Site)
	}
	return out
}

// decideRebuild returns nil if peer may have the ledger of this server's site. The first peer that does not follow a pending
// rebuild yet decides it, together with this server's own search. That search is the only one if the peer runs release 0.4.0.
func (k *Keeper) decideRebuild(ctx context.Context, peer *trust.Machine, w enroll.Witness) error {
	s := k.State()
	if w == enroll.Follows {
		return nil
	}
	if r := s.Ledger.Rebuild; r.State == trust.Pending {
		verdict := trust.Final
		if w == enroll.ReachesFormer || k.reachesFormer(ctx, r) {
			verdict = trust.Void
		} else if ctx.Err() != nil {
			return fault.Newf(fault.Unavailable, "it could not finish its search for the former servers: try again")
		}
		k.setVerdict(peer, verdict)
	}
	if k.State().Ledger.Rebuild.State == trust.Void {
		return fault.Newf(fault.Unavailable, "server %s is from a rebuild that is void, because a former server has answered", s.Self.Name)
	}
	return nil
}

func (k *Keeper) reachesFormer(ctx context.Context, r trust.Rebuild) bool {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s := k.State()
	withoutRevocations := &trust.Ledger{Roots: s.Ledger.Roots}
	found := FindServers(ctx, k.deps.Dial, withoutRevocations, s.Self.Site, r.Former)
	return slices.ContainsFunc(found, func(o Sighting) bool { return o.Epoch < r.Epoch })
}

// setVerdict ends a pending rebuild. Of two verdicts at once, the first counts.
func (k *Keeper) setVerdict(peer *trust.Machine, verdict trust.RebuildState) {
	k.change(func(id *trust.Identity) {
		r := id.Ledger.Rebuild
		if r.State != trust.Pending {
			return
		}
		id.Ledger = id.Ledger.Merge(&trust.Ledger{Rebuild: trust.Rebuild{Epoch: r.Epoch, State: verdict}})
		if verdict == trust.Final {
			k.log.Info("the rebuild is final, because no former server answers", zap.String("checked_with", peer.Name))
			return
		}
		k.log.Error(`the rebuild is void, because a former server answers; no machine will follow it. Switch this server off, `+
			`or see "A former server answers" in docs/guides/rebuild.md`, zap.String("checked_with", peer.Name))
	})
}

// inquire lets the server of another site at addr decide a pending rebuild, before this server tells it anything.
func (k *Keeper) inquire(ctx context.Context, dial Dial, addr string) error {
	s := k.State()
	if state := s.Ledger.Rebuild.State; state != trust.Pending && state != trust.Void {
		return nil
	}
	out, err := Inquire(ctx, dial, s.Identity, addr)
	if err != nil {
		return err
	}
	return k.decideRebuild(ctx, &trust.Machine{Name: addr}, out.Witness)
}

// HearBeacon takes a packet from the gossip port that may be a beacon. It does not block.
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
