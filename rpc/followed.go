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

// PrimaryStatus describes the primary datacenter as the leader of the answering one sees it.
type PrimaryStatus struct {
	Datacenter string
	// ReplicationStopped is set while the primary does not hold the data that were copied from it.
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
	// Notes are facts that an operator must know, and that are no faults.
	Notes []string `json:",omitempty"`
}
