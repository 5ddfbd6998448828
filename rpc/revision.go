package rpc

import (
	"time"

	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
)

// Operations on the lasting history. The reads do not block.
var (
	RevisionList = Method[RevisionListRequest, RevisionListReply]{Name: "Revision.List", Idempotent: true}
	RevisionGet  = Method[RevisionGetRequest, RevisionGetReply]{Name: "Revision.Get", Idempotent: true}
	RevisionUndo = Method[UndoRequest, UndoReply]{Name: "Revision.Undo", Takes: 30 * time.Second, Where: ByHandler}

	RevisionUndoRecords = Method[UndoRecordsRequest, UndoRecordsReply]{Name: "Revision.UndoRecords", Takes: 30 * time.Second, Where: InPrimary}
)

// RevisionListRequest asks for the changes that affect a datacenter. All fields are optional.
type RevisionListRequest struct {
	ReadOptions
	Since  time.Duration
	Until  time.Time `cbor:",omitzero"` // release 0.8.0 ignores it
	Kind   history.Kind
	Search string // a part of a name
	Limit  int    // at most MaxListed
	// ForSecondary leaves out the datacenter's local objects, and puts its name into the IDs.
	ForSecondary bool
}

// RevisionListReply lists changes, newest first. Warnings describes what is missing from the list.
type RevisionListReply struct {
	ReadMeta
	Entries  []history.Entry
	Warnings warning.List
}

// RevisionGetRequest asks for the differences that one change has made.
type RevisionGetRequest struct {
	ReadOptions
	ID history.ID
}

type RevisionGetReply struct {
	ReadMeta
	Comparison history.Comparison
}

// UndoRequest undoes one change. A dry run also checks permissions.
type UndoRequest struct {
	Target
	ForwardFlag
	ID     history.ID
	DryRun bool
}

// UndoReply carries the differences that the undo makes, and the warnings from the resulting write.
type UndoReply struct {
	Effect history.Comparison
	// Zone describes the DNS zone that the undo has written, as in ZoneApplyReply.
	Zone     dnszone.Info `cbor:",omitzero"`
	Warnings warning.List
}

// UndoRecordsRequest undoes, in a single write, the changes to a zone's records that match a history.Selection.
type UndoRecordsRequest struct {
	Target
	ForwardFlag
	Zone   string // a canonical name
	Author history.Author
	Since  int64         // in Unix milliseconds
	Within time.Duration // if set, replaces Since with this long ago by the leader's clock
	Until  uint64
	DryRun bool
}

// UndoRecordsReply is like UndoReply.
type UndoRecordsReply struct {
	Effect   history.ZoneUndo
	Zone     dnszone.Info `cbor:",omitzero"`
	Warnings warning.List
}
