package rpc

// FederationStatus describes the datacenters of Consul that the leader follows.
var FederationStatus = Method[FederationStatusRequest, FederationStatusReply]{Name: "Operator.Federation", Idempotent: true}

// FederationStatusRequest asks for the followed datacenters.
type FederationStatusRequest struct{ ReadOptions }

// FederationStatusReply lists the followed datacenters by name.
type FederationStatusReply struct {
	ReadMeta
	Followed []FollowedDatacenter
}

// FollowedDatacenter is the state of a followed datacenter of Consul.
type FollowedDatacenter struct {
	Datacenter string
	Address    string // of the agent in use; "" while none answers
	Stale      bool
	// Nodes, Services and Instances count the entries read from that datacenter.
	Nodes, Services, Instances int
	Publish                    bool
	Published                  int  // instances that were written there
	PublishedUnknown           bool // this leader has not read them there yet
	Problems                   []string
}
