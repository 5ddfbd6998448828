package rpc

import (
	"time"

	"consul.internal/catalog/summary"
	"consul.internal/history"
)

// Operations for the web pages. Their replies are small however large the datacenter is.
var (
	CatalogSummary = Method[SummaryRequest, SummaryReply]{Name: "Catalog.Summary", Idempotent: true}
	HistoryList    = Method[HistoryRequest, HistoryReply]{Name: "History.List", Idempotent: true}
	KeyFind        = Method[KeyFindRequest, KeyFindReply]{Name: "Key.Find", Idempotent: true}
	StatusPrimary  = Method[PrimaryRequest, PrimaryReply]{Name: "Status.Primary", Idempotent: true}
)

// MaxListed limits the lists in the replies of HistoryList and KeyFind.
const MaxListed = 2000

// SummaryRequest asks for a part of a list. With an empty Query the reply has only its index.
type SummaryRequest struct {
	ReadOptions
	Query summary.Query
}

// SummaryReply has the selected page of the list.
type SummaryReply struct {
	ReadMeta
	Result summary.Result
}

// HistoryRequest asks for recent changes, and for the times of indexes. It does not block.
type HistoryRequest struct {
	ReadOptions
	Last   time.Duration // age of the oldest wanted change; 0 asks for none
	Kind   history.Kind  // optional, like the following fields
	Search string        // part of a name
	Node   string
	// Service selects the changes of a service, and those of the nodes that it is on.
	Service string
	Indexes []uint64
}

// HistoryReply has changes, newest first.
type HistoryReply struct {
	ReadMeta
	Changes []*history.Change
	Since   time.Time        // earlier changes may be missing
	Now     time.Time        // by the server's clock
	Moments []history.Moment // for each of the indexes
}

// KeyFindRequest asks for the given keys, or else searches all keys with a prefix.
type KeyFindRequest struct {
	ReadOptions
	Keys   []string
	Prefix string
	Search string // part of the name after the prefix, in any case
	Locked bool   // only keys that a session holds
}

// KeyFindReply has the first keys that match.
type KeyFindReply struct {
	ReadMeta
	Keys    []KeyPreview
	Matches int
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

// PrimaryReply has the name of the primary datacenter.
type PrimaryReply struct {
	ReadMeta
	Datacenter string
}
