package trust

import (
	"cmp"
	"maps"
	"time"

	"consul.internal/internal/fault"
)

// A site that has lost all its servers is rebuilt from a snapshot.
// The snapshot does not include the servers that were enrolled after it, so a list of revocations is not enough. The rebuild therefore
// starts an epoch: each server's record and certificate carry the epoch in which the server was enrolled, and a server counts as revoked
// once a ledger has a server of the same site with a later epoch.
//
// For example, servers A and B have epoch 0, and B is missing from the snapshot. The rebuild creates server N with epoch 7.
// Once a client agent has merged N's record, it refuses A and B.
// Until then it refuses N, which may be a test rebuild running alongside the live site.
// See docs/internals/rebuilds.md for the full design.

// Epoch orders the rebuilds of a site. It is a time in Unix milliseconds, and 0 for a site that was never rebuilt.
type Epoch int64

const (
	// MaxEpoch is later than every rebuild.
	MaxEpoch Epoch = 1 << 50
	// epochGap is the minimum difference between two epochs. It leaves room for the generations of the gossip keys in between.
	epochGap Epoch = 10_000
)

// RebuildState says whether other machines accept a rebuild and switch to its servers. In a merge, the greater state wins.
type RebuildState int

const (
	// Pending means that the rebuild is waiting for first contact with a machine that was enrolled before it.
	Pending RebuildState = iota + 1
	// Void means that a former server still answered at the time of that first contact. No machine accepts the rebuild.
	Void
	// Final means that every machine accepts the rebuild.
	Final
)

// Rebuild is the last rebuild of a site. Only the site's servers store it.
type Rebuild struct {
	Epoch  Epoch
	State  RebuildState
	Former []string `json:",omitempty"` // the server ports of the former servers, while the state is Pending
	// Issuer is the site's intermediate at the time of the rebuild. It continues to sign beacons after the root has been replaced,
	// because a client agent that has not reconnected yet knows no other intermediate.
	Issuer *Issuer `json:",omitempty"`
}

func (r Rebuild) replaces(old Rebuild) bool {
	return cmp.Or(cmp.Compare(r.Epoch, old.Epoch), cmp.Compare(r.State, old.State)) > 0
}

// Conclude returns the rebuild after a verdict on the given epoch. Only the first verdict counts. A merge prefers Final to Void, so all
// verdicts of a site must pass through one place, which is its leader.
func (r Rebuild) Conclude(v Verdict) Rebuild {
	if r.State == Pending && r.Epoch == v.Epoch && (v.State == Void || v.State == Final) {
		r.State, r.Former = v.State, nil
	}
	return r
}

// Verdict is the state of a rebuild that a server proposes, or that its leader has recorded.
type Verdict struct {
	Epoch Epoch
	State RebuildState
}

// EpochOf returns the latest epoch among the servers of a site.
func (l *Ledger) EpochOf(site Site) (latest Epoch) {
	for _, m := range l.Servers {
		if m.Epoch > latest && m.Site == site {
			latest = m.Epoch
		}
	}
	return latest
}

// ServerEpoch returns the epoch of a server. Release 0.4.0 drops the epoch from the records and certificates that pass through it, so
// either source counts.
func (l *Ledger) ServerEpoch(m *Machine) Epoch {
	if record := l.Servers[m.ID()]; record != nil {
		return max(m.Epoch, record.Epoch)
	}
	return m.Epoch
}

// isFormer reports whether m is a server from before its site's last rebuild.
func (l *Ledger) isFormer(m *Machine) bool { return m.Server && l.ServerEpoch(m) < l.EpochOf(m.Site) }

// IsOfUnknownRebuild reports whether m is a server created by a rebuild that this ledger has not accepted.
func (l *Ledger) IsOfUnknownRebuild(m *Machine) bool {
	return m.Server && m.Epoch > 0 && l.Servers[m.ID()] == nil && m.Epoch > l.EpochOf(m.Site)
}

// RevokingFormer returns a ledger that marks the former servers of a site as revoked, so that release 0.4.0 refuses them too.
// Only the site's own leader may call it, because another site's copy of a new server's record may lack its epoch.
func (l *Ledger) RevokingFormer(site Site, now time.Time) *Ledger {
	var former []*Machine
	for _, m := range l.Servers {
		if m.Site == site && m.Revoked.IsZero() && l.isFormer(m) {
			former = append(former, m)
		}
	}
	return Revoking(former, now)
}

// TrustsServer reports whether a member of a site's LAN pool has the name of a server that is known and not revoked.
func (l *Ledger) TrustsServer(site Site, name string) bool {
	recorded := false
	for _, m := range l.Servers {
		if m.Site == site && m.Name == name {
			if !l.IsRevoked(m) {
				return true
			}
			recorded = true
		}
	}
	return l.Adopted && !recorded
}

// Backup holds the enrolment data in a snapshot.
type Backup struct {
	StoredLedger
	Machines    []*Machine
	Invitations []string // their IDs
	Servers     []string // the server ports of the site's servers
}

// Merged returns the snapshot's ledger with its records.
func (b *Backup) Merged() *Ledger { return b.Ledger.Merge(Of(b.Machines...)) }

// Recovery describes the first server of a rebuilt site.
type Recovery struct {
	Name  string
	Seen  Epoch // the latest epoch of the site that other servers have reported
	Force bool  // other machines follow even if they reach a former server
}

// Recover returns the identity of a new server for a site that has lost all its servers.
func Recover(b *Backup, r Recovery, now time.Time) (*Identity, error) {
	if len(b.Ledger.Roots) == 0 {
		return nil, fault.Newf(fault.Invalid, "the snapshot has no root: take one of an enrolled datacenter")
	}
	l := new(*b.Merged())
	epoch := min(max(Epoch(now.UnixMilli()), max(l.EpochOf(b.Site), r.Seen)+epochGap), MaxEpoch)
	issuer, err := l.IssuerOf(b.Site, now)
	if err != nil {
		return nil, err
	}
	l.Rebuild = Rebuild{Epoch: epoch, State: Pending, Former: b.Servers, Issuer: issuer}
	if r.Force {
		l.Rebuild.State, l.Rebuild.Former = Final, nil
	}
	l.Cancelled = maps.Collect(maps.All(l.Cancelled))
	for _, id := range b.Invitations {
		l.Cancelled[id] = Stamp(now)
	}
	l = l.Merge(Revoking(l.ServersOf(b.Site), now))

	// Revoked machines may know the snapshot's keys, so both pools get new ones. The LAN key wins over all that the client agents
	// have. If the other sites have a later WAN key, that one wins, and they replace it because the former servers have it.
	lan, wan := l.Exposures(b.Site)
	l.LAN = Keyring{Keys: []string{newGossipKey()}, Generation: int64(epoch), Exposures: lan}
	l.WAN = Keyring{Keys: []string{newGossipKey()}, Generation: l.WAN.Generation + 1, Exposures: wan}

	id, err := firstServer(l, Machine{Name: r.Name, Site: b.Site, Epoch: epoch}, now)
	if err == nil {
		id.NewSite = true
	}
	return id, err
}
