package state

import (
	"cmp"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"github.com/hashicorp/go-memdb"
)

// Cluster holds the raft cluster's identity and settings in the replicated state.
type Cluster struct {
	ID string // created once, at the first start
	// Epoch increases when a user restores a snapshot. Indexes of different epochs are not
	// comparable.
	Epoch uint64
	// Expect is the minimum number of voters; 0 if unknown.
	Expect int
	// Autopilot is nil until a user sets it.
	Autopilot *catalog.Autopilot
	// Origin is the ID of the cluster that created the data, if they were restored into another one.
	Origin string `cbor:",omitempty"`
	// Source is the DataID of the primary datacenter from which a secondary copies.
	Source string `cbor:",omitempty"`
	// Replica describes the copies of a secondary.
	Replica promotion.Replica `cbor:",omitzero"`
	// Promotion is nil until this datacenter has followed a promotion.
	Promotion *promotion.Record `cbor:",omitempty"`
	// DeletedZones has the last serials of deleted DNS zones. It is no table, so that release 0.3.0 can skip it.
	DeletedZones *dnszone.Marks `cbor:",omitempty"`
	// JumpDue is set from this datacenter's promotion until the serials of all DNS zones have jumped.
	JumpDue bool `cbor:",omitempty"`
	// RestoredAt is State.Restored for servers that start after the last restore. Release 0.3.0 skips it.
	RestoredAt uint64 `cbor:",omitempty"`
	// Restoring is set from just before a leader restores a snapshot. The restored state does not have it.
	Restoring *Restoring `cbor:",omitempty"`
}

// Restoring describes a restored state that some server may have, and may have shown to others.
type Restoring struct {
	Epoch   uint64         `cbor:",omitempty" level:"8"`
	Index   uint64         `cbor:",omitempty" level:"8"`
	Serials []dnszone.Mark `cbor:",omitempty" level:"8"`
	// Attempt is 1 for the user's restore, and 0 in a command that clears the field.
	Attempt int `cbor:",omitempty" level:"8"`
}

// FirstID returns the ID of the cluster that created the data.
func (c Cluster) FirstID() string { return cmp.Or(c.Origin, c.ID) }

// DataID identifies the ACLs and config entries. It follows them into snapshots and into secondary
// datacenters, so that neither a restore nor the promotion of a secondary changes it. It is the ID
// of the cluster that created the data, which needs no write in the primary and is in the snapshots of
// every release. Release 0.2.0 skips Origin and Source, so both datacenters can go back to it.
func (c Cluster) DataID() string { return cmp.Or(c.Source, c.FirstID()) }

const tableCluster = "cluster"

func clusterTable() table {
	return table{
		record: func() any { return new(Cluster) },
		schema: &memdb.TableSchema{Name: tableCluster, Indexes: indexSchemas(
			newIndex(primary, true, func(*Cluster) (string, bool) { return "the", true }), // a single record
		)},
	}
}

// Cluster returns the cluster record. Its ID is "" until the cluster is bootstrapped.
func (s *State) Cluster() Cluster { return cluster(s.read(nil)) }

func cluster(tx *memdb.Txn) Cluster {
	if c, ok := first[*Cluster](tx, tableCluster, primary, "the"); ok {
		return *c
	}
	return Cluster{}
}

// InitCluster sets the cluster's ID and expected number of servers, keeping any value that is already
// set. It returns the ID in effect.
func (t *Txn) InitCluster(id string, expect int) string {
	c := t.cluster()
	if c.ID == "" {
		c.ID = id
	}
	if c.Expect == 0 {
		c.Expect = expect
	}
	t.putCluster(c)
	return c.ID
}

// SetSource records the ID of the data that this datacenter copies from its primary.
func (t *Txn) SetSource(id string) {
	c := t.cluster()
	c.Source = id
	t.putCluster(c)
}

// SetReplica replaces the description of this datacenter's copies.
func (t *Txn) SetReplica(r promotion.Replica) {
	c := t.cluster()
	c.Replica = r
	t.putCluster(c)
}

// SetRestoring sets or clears Cluster.Restoring.
func (t *Txn) SetRestoring(r *Restoring) {
	c := t.cluster()
	if c.Restoring = r; r.Attempt == 0 {
		c.Restoring = nil
	}
	t.putCluster(c)
}

// RuleOutRestore gives a cluster that was never restored the epoch changefeed.EpochAccepted. The feed
// hears of it, so that it reaches every subscriber.
func (t *Txn) RuleOutRestore() {
	if c := t.cluster(); c.Epoch == 0 {
		c.Epoch, t.newEpoch = changefeed.EpochAccepted, true
		t.putCluster(c)
	}
}

// ReplaceCluster overwrites the entire cluster record, including its ID.
func (t *Txn) ReplaceCluster(c Cluster) { t.putCluster(c) }

func (t *Txn) cluster() Cluster {
	if c, ok := get[*Cluster](t, tableCluster, "the"); ok {
		return *c
	}
	return Cluster{}
}

func (t *Txn) putCluster(c Cluster) { t.put(tableCluster, "the", &c) }

// SetAutopilot replaces the autopilot configuration and reports whether it did. If cas is true, the
// update happens only if a.ModifyIndex matches the stored configuration.
func (t *Txn) SetAutopilot(a catalog.Autopilot, cas bool) bool {
	c := t.cluster()
	old := c.Autopilot
	if old == nil {
		old = &catalog.Autopilot{CreateIndex: t.index}
	}
	if cas && a.ModifyIndex != old.ModifyIndex {
		return false
	}
	a.CreateIndex, a.ModifyIndex = old.CreateIndex, t.index
	c.Autopilot = &a
	t.putCluster(c)
	return true
}
