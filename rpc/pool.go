package rpc

import (
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// Operations on the gossip pools. A server applies them to its LAN pool and, depending on the
// request, to the WAN pool.
var (
	// PoolKeyring waits for all members to respond, which takes 5-16s per pool if a member is dead.
	PoolKeyring = Method[KeyringRequest, KeyringReply]{Name: "Pool.Keyring", Idempotent: true, Takes: 50 * time.Second}
	// PoolFlushDNS removes a name from the DNS cache of each agent in a datacenter. Like PoolKeyring, it waits for all members to
	// respond.
	PoolFlushDNS = Method[FlushDNSRequest, FlushDNSReply]{Name: "Pool.FlushDNS", Idempotent: true, Takes: 30 * time.Second}
	// ForgetDatacenter makes all agents forget a datacenter whose servers are gone.
	ForgetDatacenter = Method[ForgetDatacenterRequest, Empty]{Name: "Pool.ForgetDatacenter", Idempotent: true}

	// PoolForceLeave waits up to 5 s in each pool until gossip has sent the news. A retry meanwhile would find nothing left to change.
	PoolForceLeave = Method[ForceLeaveRequest, ForceLeaveReply]{Name: "Pool.ForceLeave", Idempotent: true, Takes: 12 * time.Second}
)

// KeyringOp is an operation on the gossip keys.
type KeyringOp string

const (
	KeyringList    KeyringOp = "list"
	KeyringInstall KeyringOp = "install"
	KeyringUse     KeyringOp = "use"
	KeyringRemove  KeyringOp = "remove"
)

// KeyringRequest performs an operation on the gossip keys of all members of a pool.
type KeyringRequest struct {
	Target
	Op  KeyringOp
	Key string // base64; empty for KeyringList
	// RelayFactor is the number of other members (0 to 5) through which each response is relayed.
	RelayFactor uint8
	// LocalOnly omits the WAN pool. It applies only to KeyringList.
	LocalOnly bool
}

// KeyringReply contains one result per gossip pool.
type KeyringReply struct {
	Pools []KeyringPool
	// OwnKeys is set by an enrolled server. Each pool has its own keys then, so the operation is not repeated in other datacenters.
	OwnKeys bool `cbor:",omitempty"`
	// Screened means that the server has replaced the keys by fingerprints, unless the token has keyring:write. Servers of 0.8.0 do not.
	Screened bool `cbor:",omitempty"`
}

// HideKeys replaces each key by its fingerprint.
func (r *KeyringReply) HideKeys() {
	for i := range r.Pools {
		p := &r.Pools[i]
		p.Keys, p.PrimaryKeys = gossip.Fingerprints(p.Keys), gossip.Fingerprints(p.PrimaryKeys)
	}
}

// KeyringPool aggregates the responses from one pool's members.
type KeyringPool struct {
	WAN         bool
	Datacenter  string
	Keys        map[string]int    // per key, the number of members that have it installed
	PrimaryKeys map[string]int    // per key, the number of members that encrypt with it
	Messages    map[string]string // errors and other messages, keyed by member
	NumNodes    int
	Error       string // "" if all members succeeded
}

// FlushDNSRequest removes a name and its subdomains from the agents' caches of upstream DNS answers.
type FlushDNSRequest struct {
	Target
	Name string // "." empties the caches
}

// FlushDNSReply says which agents of a datacenter have flushed their cache.
type FlushDNSReply struct {
	Confirmed   int
	Unconfirmed map[string]string `json:",omitempty"` // maps each agent that did not confirm to the reason
}

// ForceLeaveRequest removes a failed member from a pool.
type ForceLeaveRequest struct {
	Target
	Node  string
	Prune bool // delete the member from the pool's list
	WAN   bool
}

// ForceLeaveReply has a warning if the request has changed nothing.
type ForceLeaveReply struct {
	Warnings warning.List `cbor:",omitempty"`
}

// ForgetDatacenterRequest removes a datacenter that no longer exists. It is handled by a server
// in the local datacenter.
type ForgetDatacenterRequest struct {
	Target
	Name string
}

// OperatorUsage counts the objects in the catalog.
var OperatorUsage = Method[UsageRequest, UsageReply]{Name: "Operator.Usage", Idempotent: true}

// UsageRequest asks for the number of objects in the catalog.
type UsageRequest struct {
	ReadOptions
	// Global includes all other datacenters.
	Global bool
}

// UsageReply carries catalog object counts, keyed by datacenter.
type UsageReply struct {
	ReadMeta
	Usage map[string]Usage
}

// Usage holds the object counts for one datacenter's catalog.
type Usage struct {
	Nodes                    int
	Services                 int
	ServiceInstances         int
	ConnectServiceInstances  map[string]int
	BillableServiceInstances int
}

// meshKinds returns the kinds of services that belong to the service mesh.
func meshKinds() []string {
	return []string{"api-gateway", "connect-proxy", "ingress-gateway", "mesh-gateway", "terminating-gateway"}
}

// connectNative is the ConnectServiceInstances key for mesh-native services.
const connectNative = "connect-native"

// UsageOf converts catalog counts to the HTTP API's format. As in Consul, billable instances
// exclude the servers' own service and mesh proxies and gateways.
func UsageOf(c catalog.Counts) Usage {
	u := Usage{
		Nodes: c.Nodes, Services: c.Services, ServiceInstances: c.Instances,
		ConnectServiceInstances: map[string]int{connectNative: c.Native}, BillableServiceInstances: c.Instances - c.Servers,
	}
	for _, kind := range meshKinds() {
		u.ConnectServiceInstances[kind] = c.Kinds[kind]
		u.BillableServiceInstances -= c.Kinds[kind]
	}
	return u
}
