package enrolops

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/identity"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server/backend"
)

// maxKeys bounds a keyring, because each packet is tried with every key.
const maxKeys = 8

// refusalTime is how long a revoked server may need to notice that it has lost its leader, and to learn that its peers refuse it.
const refusalTime = 20 * time.Second

// maxKeyWait is how long a step of a rotation waits for a live member that has missed the previous step. The wait must end,
// because a revoked machine can use the old key meanwhile, even to impersonate another member.
const maxKeyWait = 30 * time.Second

// spreadTime is how long the members of a pool have to fetch the pool's changed keys. A member that misses the change fetches
// the keys when it loses its servers.
func (s *Ops) spreadTime(wan bool) time.Duration {
	id := s.keeper.State()
	for _, m := range id.Ledger.Servers {
		// Some agents watch the revoked server. That server redirects them to other servers only after it notices that its peers refuse it.
		if m.Site == id.Self.Site && time.Since(m.Revoked).Abs() < refusalTime {
			return refusalTime
		}
	}
	if wan {
		return 5 * time.Second
	}
	return 2*time.Second + time.Duration(len(s.pools.Members(false)))*2*time.Millisecond
}

// lagging returns the live members of the LAN pool that have not fetched the current keys. Revoked machines do not count.
func (s *Ops) lagging(ctx context.Context, id *identity.State) []string {
	enrolled := map[string]bool{}
	for m := range id.Ledger.Machines() {
		if m.Site == id.Self.Site && m.Revoked.IsZero() {
			enrolled[catalog.Fold(m.Name)] = true
		}
	}
	var names []string
	for _, m := range s.pools.Members(false) {
		if gossip.Status(m.Status) == gossip.StatusAlive && enrolled[catalog.Fold(m.Name)] {
			names = append(names, m.Name)
		}
	}
	return s.pools.FindOtherKeys(ctx, names)
}

// awaitsMember reports whether the next step of the LAN pool's rotation must wait, because it would cut off a live member.
func (s *Ops) awaitsMember(ctx context.Context, id *identity.State, waited time.Duration) bool {
	names := s.lagging(ctx, id)
	if len(names) == 0 || waited < maxKeyWait {
		return len(names) > 0
	}
	s.Log.Warn("replacing the gossip key although live members have not fetched it; they count as failed until they do. "+
		"Allow TCP from them to the servers' port", zap.String("members", backend.SomeOf(names)))
	return false
}

// rotation remembers when this leader first saw the current keyrings.
type rotation struct{ lan, wan seenKeyring }

type seenKeyring struct {
	generation int64
	at         time.Time
}

// rotate returns a ledger with the next step for each outdated keyring, if that step is due. The leaders of all sites outside
// branches rotate the WAN key. They agree on the first step by merging ledgers, and compute the same later steps.
func (s *Ops) rotate(ctx context.Context, id *identity.State, r *rotation) (_ *trust.Ledger, rotating bool) {
	step := func(k trust.Keyring, exposures int, seen *seenKeyring, wan bool) trust.Keyring {
		if seen.generation != k.Generation {
			*seen = seenKeyring{k.Generation, time.Now()}
		}
		if k.Settled(exposures) || len(s.unenrolled(id, wan)) > 0 {
			return k
		}
		rotating = true
		if waited := time.Since(seen.at); waited < s.spreadTime(wan) || (!wan && k.Next != "" && s.awaitsMember(ctx, id, waited)) {
			return k
		}
		return k.Rotate(exposures)
	}
	next := &trust.Ledger{LAN: step(id.Ledger.LAN, id.LAN, &r.lan, false), WAN: step(id.Ledger.WAN, id.WAN, &r.wan, true)}
	return next, rotating
}

// Keyring performs an authorized keyring operation on the LAN pool of an enrolled server. It leaves out the WAN pool, because
// the reply may pass through a client agent. The counts cover the live members, except those that report different keys.
func (s *Ops) Keyring(ctx context.Context, in *rpc.KeyringRequest) (*rpc.KeyringReply, error) {
	if in.Op != rpc.KeyringList {
		if err := s.changeKeys(ctx, in); err != nil {
			return nil, err
		}
		sleep.For(ctx, s.spreadTime(false)) // the next command of a rotation relies on this one
	}
	pool := rpc.KeyringPool{Datacenter: s.Config.Datacenter, Keys: map[string]int{}, Messages: map[string]string{}}
	if in.Op == rpc.KeyringList {
		for _, name := range s.lagging(ctx, s.keeper.State()) {
			pool.Messages[name] = "it has other keys than this server, and is not counted: allow TCP from it to the servers' port"
		}
	}
	for _, m := range s.pools.Members(false) {
		if gossip.Status(m.Status) == gossip.StatusAlive {
			pool.NumNodes++
		}
	}
	keys, holders := s.keeper.State().Ledger.LAN.Keys, pool.NumNodes-len(pool.Messages)
	pool.PrimaryKeys = map[string]int{keys[0]: holders}
	for _, key := range keys {
		pool.Keys[key] = holders
	}
	return &rpc.KeyringReply{Pools: []rpc.KeyringPool{pool}, OwnKeys: true}, nil
}

func (s *Ops) changeKeys(ctx context.Context, in *rpc.KeyringRequest) error {
	raw, err := gossip.ParseKey(in.Key)
	if err != nil {
		return err
	}
	id, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer s.end()
	k, key, unenrolled := id.Ledger.LAN, gossip.EncodeKey(raw), s.unenrolled(id, false)
	keys := k.Without(key)
	switch installed := slices.Contains(k.Keys, key); {
	case len(unenrolled) > 0:
		return fault.Newf(fault.Conflict, "the gossip keys cannot change while only some members are enrolled: enrol %s", backend.SomeOf(unenrolled))
	case in.LocalOnly: // only the fan-out of a datacenter that is not enrolled sets this for a change
		return fault.Newf(fault.Conflict, "datacenter %s is enrolled and has gossip keys of its own: run the command there", s.Config.Datacenter)
	case !k.Settled(id.LAN):
		return fault.Newf(fault.Conflict, "the servers are replacing the gossip key themselves: try again in a few seconds")
	case in.Op == rpc.KeyringInstall && installed:
		return nil
	case in.Op == rpc.KeyringInstall && len(keys) >= maxKeys:
		return fault.Newf(fault.Conflict, "the pool has %d gossip keys, which is the limit: remove one first", maxKeys)
	case in.Op == rpc.KeyringInstall:
		keys = append(keys, key)
	case in.Op == rpc.KeyringUse && !installed:
		return fault.Newf(fault.Conflict, `Requested key is not in the keyring: run "consul keyring -install=KEY" first`)
	case in.Op == rpc.KeyringUse:
		keys = slices.Insert(keys, 0, key)
	case key == k.Keys[0]:
		return fault.Newf(fault.Conflict, `Removing the primary key is not allowed: run "consul keyring -use=KEY" with another key first`)
	}
	if in.Op != rpc.KeyringInstall {
		if names := s.lagging(ctx, id); len(names) > 0 {
			return fault.Newf(fault.Conflict, "this change of the gossip keys could cut off members that have not fetched the last one: "+
				"allow TCP from %s to the servers' port, and try again", backend.SomeOf(names))
		}
	}
	return s.commit(ctx, &trust.Ledger{LAN: k.With(keys)})
}
