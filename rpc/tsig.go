package rpc

import (
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
)

// Operations on TSIG keys, and DNS updates. Writes go to the primary datacenter.
var (
	TSIGCreate = Method[TSIGRequest, TSIGReply]{Name: "TSIG.Create", Where: InPrimary}
	TSIGDelete = Method[TSIGRequest, TSIGReply]{Name: "TSIG.Delete", Where: InPrimary}
	TSIGList   = Method[TSIGListRequest, TSIGListReply]{Name: "TSIG.List", Idempotent: true}
	ZoneUpdate = Method[ZoneUpdateRequest, ZoneUpdateReply]{Name: "Zone.Update", Idempotent: true, Where: InPrimary}
)

// TSIGRequest creates a key, or deletes the one with its name. The leader chooses the secret unless one is given.
type TSIGRequest struct {
	Target
	Forwarding
	Key dnszone.TSIGKey
}

// TSIGReply has a new key with its secret, or a deleted one without it. Key is nil if there was none to delete.
type TSIGReply struct {
	Key      *dnszone.TSIGKey
	Warnings warning.List
}

// TSIGListRequest asks for the keys that a datacenter has.
type TSIGListRequest struct {
	ReadOptions
	Secrets bool // for a secondary datacenter; they are left out unless the token has acl:write
}

// TSIGListReply lists keys, sorted by name.
type TSIGListReply struct {
	ReadMeta
	Keys []*dnszone.TSIGKey
}

// ZoneUpdateRequest carries an UPDATE message (RFC 2136) as it was received. Its signature replaces a token. The message
// may also be a signed query for an SOA record; see dnszone.UnpackUpdate.
type ZoneUpdateRequest struct {
	Target
	Forwarding
	Message []byte
}

// ZoneUpdateReply has the reply to an UPDATE message.
type ZoneUpdateReply struct {
	Message  []byte
	Rcode    int
	Reason   string // why the code is not NOERROR, for the log
	Verified bool   // the signature is valid
	Repeated bool   // the message was handled before
	Index    uint64 // a zone with at least this ModifyIndex shows the changes
}
