package rpc

import (
	"consul.internal/acl"
	"consul.internal/internal/warning"
)

// Operations on blocked tokens. They never go to the primary datacenter.
var (
	ACLBlock        = Method[ACLBlockRequest, ACLBlockReply]{Name: "ACL.Block", Idempotent: true}
	ACLUnblock      = Method[ACLBlockRequest, Empty]{Name: "ACL.Unblock"}
	ACLBlockList    = Method[ACLListRequest, ACLBlocksReply]{Name: "ACL.BlockList", Idempotent: true}
	ACLBlockDigests = Method[ACLListRequest, ACLBlockDigestsReply]{Name: "ACL.BlockDigests", Idempotent: true}
)

// ACLBlockRequest blocks or unblocks a token.
type ACLBlockRequest struct {
	Target
	Accessor    string
	Description string
}

type ACLBlockReply struct {
	Block    *acl.Block
	Warnings warning.List `cbor:",omitempty"`
}

// ACLBlocksReply lists blocks, sorted by accessor ID.
type ACLBlocksReply struct {
	ReadMeta
	Blocks []*acl.Block
}

// ACLBlockDigestsReply tells a client agent which of its cached tokens are blocked. The request needs no token, because the agent's
// own token may be blocked or unverifiable. The reply therefore reveals only digests of the accessor IDs. The lists are empty if
// Index equals the request's MinIndex.
type ACLBlockDigestsReply struct {
	ReadMeta
	Blocked []acl.Digest
	Gone    []acl.Digest // the subset of Blocked whose tokens no longer exist
}
