package rpc

// FederationStatus reports on the external Consul datacenters that the leader follows.
var FederationStatus = Method[FederationStatusRequest, FederationStatusReply]{Name: "Operator.Federation", Idempotent: true}

// FederationStatusRequest asks for the status of all followed Consul datacenters.
type FederationStatusRequest struct{ ReadOptions }

// FederationStatusReply lists the followed datacenters, sorted by name.
type FederationStatusReply struct {
	ReadMeta
	Followed []FollowedDatacenter
	Primary  PrimaryStatus
}

// PrimaryStatus describes the primary datacenter, as seen by the leader of the answering datacenter.
type PrimaryStatus struct {
	Datacenter string
	// ReplicationStopped is set while the primary no longer holds the data that this datacenter replicated from it.
	ReplicationStopped bool
}

// FollowedDatacenter is the status of an external Consul datacenter that the leader follows.
type FollowedDatacenter struct {
	Datacenter string
	Address    string // address of the Consul agent in use; "" if none is responding
	Stale      bool
	// Nodes, Services and Instances count the entries read from that datacenter.
	Nodes, Services, Instances int
	Publish                    bool
	Published                  int  // number of instances published to that datacenter
	PublishedUnknown           bool // the current leader has not yet read back the published instances
	Problems                   []string
	// Notes are informational messages for the operator, as opposed to Problems.
	Notes []string `json:",omitempty"`
}
