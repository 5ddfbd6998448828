package rpc

import (
	"consul.internal/internal/fault"
)

// CatalogSync applies a batch of catalog changes in one call.
var CatalogSync = Method[SyncRequest, SyncReply]{Name: "Catalog.Sync"}

// MaxSyncChanges is the largest number of changes in one SyncRequest.
const MaxSyncChanges = 512

// SyncRequest is a batch of changes that succeed or fail independently. Each is authorized by its
// own token. The server applies deregistrations first, then registrations of the node itself,
// then services, then checks.
type SyncRequest struct {
	Target  // the token is not used
	Changes []SyncChange
}

// SyncChange is one change; exactly one of the fields is set.
type SyncChange struct {
	Register   *RegisterRequest
	Deregister *DeregisterRequest
}

// SyncReply contains one result per change, in request order.
type SyncReply struct {
	// Index is the highest log index of an applied change; 0 if none was applied.
	Index   uint64
	Results []SyncResult
}

// SyncResult is the result of one change. The zero value is success.
type SyncResult struct {
	Failed bool
	Kind   string // the fault.Kind of the error
	Text   string
	Reason fault.Reason `cbor:",omitempty"`
}

// NewSyncResult converts err, which may be nil, to a SyncResult.
func NewSyncResult(err error) SyncResult {
	if err == nil {
		return SyncResult{}
	}
	return SyncResult{Failed: true, Kind: string(fault.Of(err)), Text: err.Error(), Reason: fault.ReasonOf(err)}
}

// Err converts r back to an error. It returns nil if the change succeeded.
func (r SyncResult) Err() error {
	if !r.Failed {
		return nil
	}
	return fault.FromPeer(fault.Kind(r.Kind), r.Reason, r.Text)
}
