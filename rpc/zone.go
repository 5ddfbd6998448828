package rpc

import (
	"time"

	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
)

// Operations on DNS zones. Writes go to the primary datacenter; each datacenter answers reads from its own copy.
var (
	ZoneApply   = Method[ZoneApplyRequest, ZoneApplyReply]{Name: "Zone.Apply", Takes: 30 * time.Second, Where: InPrimary}
	ZoneDelete  = Method[ZoneDeleteRequest, ZoneApplyReply]{Name: "Zone.Delete", Where: InPrimary}
	ZoneList    = Method[ZoneListRequest, ZoneListReply]{Name: "Zone.List", Idempotent: true}
	ZoneRecords = Method[ZoneRecordsRequest, ZoneRecordsReply]{Name: "Zone.Records", Idempotent: true}
	ZoneFetch   = Method[ZoneFetchRequest, ZoneFetchReply]{Name: "Zone.Fetch", Idempotent: true}
)

// ZoneApplyRequest changes a DNS zone in one write, or not at all.
type ZoneApplyRequest struct {
	Target
	Forwarding
	// Zone is a canonical name. If it is empty, the zone is the closest one above the name of the first change.
	Zone      string
	Create    bool              // creates the zone if it does not exist
	Settings  *dnszone.Settings // replaces the zone's; optional
	SourceKey *dnszone.TSIGKey  `cbor:",omitempty"` // is stored, and becomes Settings.Source.Key; optional
	CAS       *uint64           // the ModifyIndex that the zone must have; 0 means that it must not exist
	Changes   []dnszone.Change

	// Restore says that the records come from a backup; see dnszone.Editor.Restore. The zone then gets at least the Serial.
	Restore bool   `cbor:",omitempty"`
	Serial  uint32 `cbor:",omitempty"`

	// A write that is too large for one request comes in parts with the same Upload, an ID that the caller has made up. Parts
	// count from 0. Those with More only add their Changes, which the leader keeps in memory.
	Upload string
	Part   int
	More   bool
	// DryRun makes a part the last one, and the leader only checks the write. More is set too, so that release 0.3.0 writes nothing.
	DryRun bool `cbor:",omitempty"`
}

// ZoneApplyReply describes a zone after a write, or before its deletion.
type ZoneApplyReply struct {
	Zone     dnszone.Info
	Changed  bool
	Warnings warning.List
}

// ZoneDeleteRequest deletes a DNS zone with all its records.
type ZoneDeleteRequest struct {
	Target
	Forwarding
	Zone string
	CAS  *uint64
}

// ZoneListRequest asks for the DNS zones that the token may read.
type ZoneListRequest struct {
	ReadOptions
	Complete bool   `cbor:",omitempty"` // fails if the token may not read one of the zones
	Since    uint64 `cbor:",omitempty"` // leaves out the zones whose ModifyIndex is not greater
	// KnowsTypes is set by every caller since release 0.4.0. A list that is not Complete otherwise lacks the zones that the caller
	// would take for empty ones; see dnszone.Description.RefuseRead.
	KnowsTypes bool `cbor:",omitempty"`
}

// ZoneListReply lists DNS zones, sorted by name.
type ZoneListReply struct {
	ReadMeta
	Zones []dnszone.Info
	Sum   uint64 // the total of the zones' sums, including those that Since leaves out
	// KeySum is the dnszone.SumOfKeys of all TSIG keys. Only a Complete request gets it, and ends when it changes.
	KeySum uint64 `cbor:",omitempty"`
}

// ZoneRecordsRequest asks for the records of one name. Zone may be empty, as in ZoneApplyRequest.
type ZoneRecordsRequest struct {
	ReadOptions
	Zone, Name string
	KnowsTypes bool `cbor:",omitempty"` // without it, the request fails for the zones that a ZoneListRequest leaves out
}

// ZoneRecordsReply has the sets of a name for all datacenters.
type ZoneRecordsReply struct {
	ReadMeta
	Zone dnszone.Info
	Sets []*dnszone.Set
}

// ZoneFetchRequest asks for a part of the patch that takes the caller to a version of a zone; see FetchZone.
type ZoneFetchRequest struct {
	ReadOptions
	Zone string
	Have uint64 // the Sum of the caller's version, or 0
	Want uint64 // the Sum of the version that the earlier parts lead to, or 0 for the latest
	Part int
}

// ZoneFetchReply has some parts of a patch, beginning with the one that was asked for.
type ZoneFetchReply struct {
	ReadMeta
	Parts []*dnszone.Patch
	More  bool
}
