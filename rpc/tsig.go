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

// TSIGRequest creates Key, or deletes the key named Key.Name. If a new key has no secret, the leader generates one.
type TSIGRequest struct {
	Target
	ForwardFlag
	Key dnszone.TSIGKey
}

// TSIGReply carries the created key with its secret, or the deleted key without its secret. Key is nil if there was no key to
// delete.
type TSIGReply struct {
	Key      *dnszone.TSIGKey
	Warnings warning.List
}

// TSIGListRequest asks for the keys that a datacenter has.
type TSIGListRequest struct {
	ReadOptions
	Secrets bool // include the secrets, for replication; ignored without acl:write
}

// TSIGListReply lists keys, sorted by name.
type TSIGListReply struct {
	ReadMeta
	Keys []*dnszone.TSIGKey
}

// ZoneUpdateRequest carries an UPDATE message (RFC 2136) as it was received. The message's TSIG signature authorizes the request
// instead of an ACL token. The message may also be a signed SOA query; see dnszone.UnpackUpdate.
type ZoneUpdateRequest struct {
	Target
	ForwardFlag
	Message []byte
}

// ZoneUpdateReply carries the reply to an UPDATE message.
type ZoneUpdateReply struct {
	Message  []byte
	Rcode    int
	Reason   string // why the code is not NOERROR, for the log
	Verified bool   // the signature is valid
	Repeated bool   // the message was handled before
	Index    uint64 // the update is visible once the zone's ModifyIndex reaches this value
}
