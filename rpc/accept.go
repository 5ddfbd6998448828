package rpc

// AcceptDatacenter tells the receiving datacenter that another datacenter was rebuilt on purpose, and that its former data will not
// be restored.
var AcceptDatacenter = Method[AcceptDatacenterRequest, AcceptDatacenterReply]{Name: "Operator.AcceptDatacenter", Idempotent: true}

// AcceptDatacenterRequest identifies the datacenter whose current data are accepted.
type AcceptDatacenterRequest struct {
	Target
	Name string
}

// AcceptDatacenterReply says what accepting a datacenter has changed.
type AcceptDatacenterReply struct {
	// Follows reports that the accepted datacenter had been promoted, and that the receiver now recognizes it as the primary.
	Follows bool `cbor:",omitempty" json:",omitempty"`
	// Replicates reports that the accepted datacenter is the primary, and that its data now replaces the previously replicated
	// data.
	Replicates bool
	// Cluster is the raft cluster ID that is now expected for the accepted datacenter, if known.
	Cluster string `cbor:",omitempty" json:",omitempty"`
	// NamesKept is the error text if the rebuilt datacenter could not be told that it was accepted. Agents then keep answering DNS
	// queries from that datacenter's old data.
	NamesKept string `cbor:",omitempty" json:",omitempty"`
	// OnlyHere reports that the receiver is a branch, so its acceptance does not propagate to other datacenters.
	OnlyHere bool `cbor:",omitempty" json:",omitempty"`
}
