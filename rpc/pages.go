package rpc

import (
	"time"

	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/model/history"
)

// Operations for the web UI. Their replies stay small regardless of the datacenter's size.
var (
	CatalogSummary = Method[SummaryRequest, SummaryReply]{Name: "Catalog.Summary", Idempotent: true}
	HistoryList    = Method[HistoryRequest, HistoryReply]{Name: "History.List", Idempotent: true}
	KeyFind        = Method[KeyFindRequest, KeyFindReply]{Name: "Key.Find", Idempotent: true}
	StatusPrimary  = Method[PrimaryRequest, PrimaryReply]{Name: "Status.Primary", Idempotent: true}
)

// MaxListed is the maximum number of items in a HistoryList or KeyFind reply.
const MaxListed = 2000

// SummaryRequest asks for one page of a catalog listing. If Query is empty, the reply contains
// only the index.
type SummaryRequest struct {
	ReadOptions
	Query summary.Query
}

// SummaryReply carries the requested page of the listing.
type SummaryReply struct {
	ReadMeta
	Result summary.Result
}

// HistoryRequest asks for recent changes and for the timestamps of raft indexes. It does not block.
type HistoryRequest struct {
	ReadOptions
	Last   time.Duration // how far back to look; 0 returns no changes
	Kind   history.Kind  // optional, like the following fields
	Search string        // substring to match in names
	Node   string
	// Service selects changes to the named service and to the nodes it runs on.
	Service string
	Indexes []uint64
	// Window asks for an Excerpt in place of Changes. Its From is taken from Last. Release 0.8.0 ignores it.
	Window *history.Window `cbor:",omitempty"`
	// OnlyHealth leaves out the changes that stay in memory.
	OnlyHealth bool `cbor:",omitempty"`
}

// HistoryReply lists changes, newest first.
type HistoryReply struct {
	ReadMeta
	Changes []*history.Change
	Since   time.Time        // earlier changes may be missing
	Now     time.Time        // the server's current time
	Moments []history.Moment // one for each element of HistoryRequest.Indexes
	Excerpt *history.Excerpt `cbor:",omitempty"`
}

// KeyFindRequest looks up the given Keys or, if there are none, searches the keys under Prefix.
type KeyFindRequest struct {
	ReadOptions
	Keys   []string
	Prefix string
	Search string // case-insensitive substring of the name after Prefix
	Locked bool   // only keys that a session holds
	Count  bool   // also count the keys below each of Keys that ends with a slash
}

// KeyFindReply carries the first matching keys and the total number of matches.
type KeyFindReply struct {
	ReadMeta
	Keys    []KeyPreview
	Matches int
	Counts  map[string]int // number of readable keys below each folder, if KeyFindRequest.Count is set
}

// KeyPreview is a key with the beginning of its value.
type KeyPreview struct {
	Key, Session string
	Beginning    []byte
	Size         int
	ModifyIndex  uint64
}

// PrimaryRequest asks which datacenter stores ACLs and config entries.
type PrimaryRequest struct{ ReadOptions }

// PrimaryReply names the primary datacenter.
type PrimaryReply struct {
	ReadMeta
	Datacenter string
	// DataID identifies the data of the answering datacenter. It is set only for a consistent read.
	DataID string `cbor:",omitempty"`
	// Replication is set if the answering server is the leader of a secondary datacenter.
	Replication *condition.Replication `cbor:",omitempty" json:"-"`
	// Configured is the primary_datacenter in the answering server's configuration.
	Configured string `cbor:",omitempty"`
}
