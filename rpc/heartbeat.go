package rpc

// CatalogHeartbeat tells the leader that the program that maintains a node is alive; see catalog.MetaHeartbeat. The call writes
// nothing. fault.NotFound always means that the server does not support it.
var CatalogHeartbeat = Method[HeartbeatRequest, Empty]{Name: "Catalog.Heartbeat", Idempotent: true}

// HeartbeatRequest is a heartbeat for Node. It has no effect on a node that does not expect heartbeats.
type HeartbeatRequest struct {
	Target
	Node string
	// Meta is metadata that the node must have for the heartbeat to count. This stops one sender from keeping another sender's node
	// alive.
	Meta map[string]string `cbor:",omitempty"`
	// Outdated says that the sender cannot keep the node up to date. Such a heartbeat only keeps the node from turning critical.
	Outdated bool `cbor:",omitempty"`
}
