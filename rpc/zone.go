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

// ZoneApplyRequest changes a DNS zone atomically.
type ZoneApplyRequest struct {
	Target
	ForwardFlag
	// Zone is a canonical name. If it is empty, the server uses the most specific zone that contains the name in the first change.
	Zone      string
	Create    bool              // creates the zone if it does not exist
	Settings  *dnszone.Settings // if set, replaces the zone's settings
	SourceKey *dnszone.TSIGKey  `cbor:",omitempty"` // optional key to store and use as Settings.Source.Key
	CAS       *uint64           // the ModifyIndex that the zone must have; 0 means that it must not exist
	Changes   []dnszone.Change

	// Restore says that the records come from a backup; see dnszone.Editor.Restore. Serial is then a lower bound for the zone's
	// serial.
	Restore bool   `cbor:",omitempty"`
	Serial  uint32 `cbor:",omitempty"`

	// Upload is a caller-chosen ID that groups the parts of a write that is too large for one request. Part counts from 0. If More
	// is set, the leader only buffers the part's Changes in memory.
	Upload string
	Part   int
	More   bool
	// DryRun marks the last part, and makes the leader validate the write without applying it. The caller also sets More.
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
	ForwardFlag
	Zone string
	CAS  *uint64
}

// ZoneListRequest asks for the DNS zones that the token may read.
type ZoneListRequest struct {
	ReadOptions
	Complete bool   `cbor:",omitempty"` // fail, rather than omit a zone that the token may not read
	Since    uint64 `cbor:",omitempty"` // list only the zones with a greater ModifyIndex
	// KnowsTypes is always set, because release 0.8.0 otherwise omits forwarded and empty secondary zones. Delete this when 0.8.0
	// is no longer supported.
	KnowsTypes bool `cbor:",omitempty"`
	Aliases    bool `cbor:",omitempty"` // also fill ZoneListReply.LooseAliases
}

// ZoneListReply lists DNS zones, sorted by name.
type ZoneListReply struct {
	ReadMeta
	Zones []dnszone.Info
	Sum   uint64 // the sum of the zones' fingerprints, including the zones that Since omits
	// KeySum is the dnszone.SumOfKeys of all TSIG keys. It is set only for a Complete request, whose blocking query also returns
	// when KeySum changes.
	KeySum uint64 `cbor:",omitempty"`
	// LooseAliases has some ALIAS records whose targets the local catalog lacks. Each name maps to its service, or to "" for a node.
	LooseAliases map[string]string `cbor:",omitempty"`
}

// ZoneRecordsRequest asks for the records of one name. Zone may be empty, as in ZoneApplyRequest.
type ZoneRecordsRequest struct {
	ReadOptions
	Zone, Name string
	// KnowsTypes is as in ZoneListRequest.
	KnowsTypes bool `cbor:",omitempty"`
}

// ZoneRecordsReply lists all record sets of a name, including per-datacenter sets.
type ZoneRecordsReply struct {
	ReadMeta
	Zone dnszone.Info
	Sets []*dnszone.Set
}

// ZoneFetchRequest asks for a part of the patch from version Have to version Want of a zone. FetchZone fetches all parts.
type ZoneFetchRequest struct {
	ReadOptions
	Zone string
	Have uint64 // the Sum of the caller's version, or 0
	Want uint64 // the Sum of the target version, from the earlier parts; 0 for the latest version
	Part int
}

// ZoneFetchReply carries consecutive parts of a patch, starting at the requested Part.
type ZoneFetchReply struct {
	ReadMeta
	Parts []*dnszone.Patch
	More  bool
}
