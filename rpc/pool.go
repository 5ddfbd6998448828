package rpc

import (
	"time"

	"consul.internal/catalog"
)

// Operations on the gossip pools. A server performs them on its LAN pool, and on the WAN pool
// where the request says so.
var (
	// PoolKeyring waits for the answers of all members, for 5 to 16 s in each pool if one is dead.
	PoolKeyring = Method[KeyringRequest, KeyringReply]{Name: "Pool.Keyring", Idempotent: true, Takes: 50 * time.Second}
	// ForgetDatacenter removes a datacenter whose servers are gone from all agents.
	ForgetDatacenter = Method[ForgetDatacenterRequest, Empty]{Name: "Pool.ForgetDatacenter", Idempotent: true}

	PoolForceLeave = Method[ForceLeaveRequest, Empty]{Name: "Pool.ForceLeave", Idempotent: true}
)

// KeyringOp is an operation on the gossip keys.
type KeyringOp string

// The operations on gossip keys.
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
	// RelayFactor is the number of other members that relay each answer as well (0 to 5).
	RelayFactor uint8
	// LocalOnly leaves out the WAN pool; for KeyringList only.
	LocalOnly bool
}

// KeyringReply has an answer for each pool.
type KeyringReply struct{ Pools []KeyringPool }

// KeyringPool has the answers of one pool's members.
type KeyringPool struct {
	WAN         bool
	Datacenter  string
	Keys        map[string]int    // number of members that have the key
	PrimaryKeys map[string]int    // number of members that encrypt with it
	Messages    map[string]string // by member; errors and remarks
	NumNodes    int
	Error       string // "" if all members succeeded
}

// ForceLeaveRequest removes a failed member from a pool.
type ForceLeaveRequest struct {
	Target
	Node  string
	Prune bool // delete the member from the pool's list
	WAN   bool
}

// ForgetDatacenterRequest removes a datacenter that no longer exists. It is performed by a
// server of the own datacenter.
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

// UsageReply has the numbers by datacenter.
type UsageReply struct {
	ReadMeta
	Usage map[string]Usage
}

// Usage has the numbers of one datacenter's catalog.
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

// connectNative is the key for services that are mesh-native.
const connectNative = "connect-native"

// UsageOf converts counts to the form of the HTTP API. Billable instances, in Consul's terms,
// are those that are neither the servers' own service nor part of the mesh.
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
