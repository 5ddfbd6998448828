package rpc

import "time"

// CopyRequest turns the request for a list of tokens, policies, roles or config entries into one for a page of changes. The filters of the
// list then have no effect. Package tablecopy explains the protocol. Release 0.8.0 ignores the request, and sends no CopyReply.
type CopyRequest struct {
	Since  CopyCursor `cbor:",omitzero"`  // the version that the caller has
	All    bool       `cbor:",omitempty"` // ask for all objects instead of the changed ones
	Verify bool       `cbor:",omitempty"` // ask for CopyReply.Check
	After  string     `cbor:",omitempty"` // CopyReply.Next of the previous page
}

// CopyCursor identifies a version of a table.
type CopyCursor struct {
	Log   CopyLog
	Index uint64
}

// CopyLog identifies a period in which equal indexes mean equal data: one term of a leader, without a restore.
type CopyLog struct {
	Cluster  string
	Reign    int64
	Restored uint64
}

// CopyReply accompanies a page of objects.
type CopyReply struct {
	At   CopyCursor // the version that the page was read from
	Gone []string   `cbor:",omitempty"` // keys of objects that no longer exist, or are not replicated
	Next string     `cbor:",omitempty"` // set if another page follows
	// Check is set on the last page of changes. The caller may then use the changes only if they lead to its Sums.
	Check *CopyCheck `cbor:",omitempty"`
}

// CopyCheck summarizes all objects of a table that have not expired by Horizon.
type CopyCheck struct {
	Sums    CopySums
	Horizon time.Time
}

// CopySums holds the sums of the hashes of objects. Private covers the objects that a branch does not get.
type CopySums struct{ Public, Private uint64 }
