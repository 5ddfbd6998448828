package rpc

import (
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
	"consul.internal/model/lineage"
)

// Server-to-server operations and raft cluster management.
var (
	// RaftPledge asks a server to take part in bootstrapping a cluster.
	RaftPledge = Method[PledgeRequest, PledgeReply]{Name: "Raft.Pledge", Idempotent: true}
	// RaftStats asks a server for its raft log position.
	RaftStats = Method[RaftStatsRequest, RaftStatsReply]{Name: "Raft.Stats", Idempotent: true}
	// RaftDemote asks the leader to demote the calling server to a non-voter, because its data is
	// corrupt and must be replicated again from scratch.
	RaftDemote = Method[RaftDemoteRequest, RaftDemoteReply]{Name: "Raft.Demote", Idempotent: true}
	// RaftLeave asks the leader to remove the calling server from the cluster.
	RaftLeave = Method[RaftPeerRequest, Empty]{Name: "Raft.Leave", Idempotent: true}

	// RaftHistory asks a server which history of the data it holds.
	RaftHistory = Method[RaftHistoryRequest, RaftHistoryReply]{Name: "Raft.History", Idempotent: true}
	// RaftForks makes any server collect what the servers have to report about second histories.
	RaftForks = Method[RaftConfigurationRequest, RaftForksReply]{Name: "Operator.RaftForks", Idempotent: true}

	// RaftSum asks a server for the checksum of its state at a checkpoint.
	RaftSum = Method[RaftSumRequest, RaftSumReply]{Name: "Raft.Sum", Idempotent: true}
	// RaftCompare makes the leader compare the states of all servers now.
	RaftCompare = Method[RaftCompareRequest, RaftCompareReply]{Name: "Operator.RaftCompare"}

	RaftConfiguration  = Method[RaftConfigurationRequest, RaftConfigurationReply]{Name: "Operator.RaftConfiguration", Idempotent: true}
	RaftRemovePeer     = Method[RaftPeerRequest, Empty]{Name: "Operator.RaftRemovePeer"}
	RaftTransferLeader = Method[RaftPeerRequest, RaftTransferReply]{Name: "Operator.RaftTransferLeader"}

	AutopilotGet    = Method[AutopilotRequest, catalog.Autopilot]{Name: "Operator.AutopilotGet", Idempotent: true}
	AutopilotSet    = Method[AutopilotSetRequest, AutopilotSetReply]{Name: "Operator.AutopilotSet"}
	AutopilotHealth = Method[AutopilotRequest, AutopilotHealthReply]{Name: "Operator.AutopilotHealth", Idempotent: true}
	AutopilotState  = Method[AutopilotRequest, AutopilotStateReply]{Name: "Operator.AutopilotState", Idempotent: true}
)

// Ballot orders the attempts to bootstrap a cluster, by round and then by server.
type Ballot struct {
	Round uint64
	By    string // node ID
}

// Less reports whether b is ordered before c.
func (b Ballot) Less(c Ballot) bool {
	if b.Round != c.Round {
		return b.Round < c.Round
	}
	return b.By < c.By
}

// Founder is one of the servers that bootstrap a cluster.
type Founder struct{ ID, Address string }

// Pledge commits a server to bootstrap one cluster with a set of servers.
type Pledge struct {
	Ballot    Ballot
	ClusterID string
	Set       []Founder // sorted by ID
}

// PledgeRequest is one phase of the Paxos-style bootstrap. If Pledge is nil, it asks the server
// to promise Ballot; otherwise it asks the server to accept Pledge.
type PledgeRequest struct {
	Target
	Ballot Ballot
	Pledge *Pledge
	// Archive is the SHA-256 of the snapshot archive that seeds the cluster, or "" to start empty.
	Archive string
}

// PledgeReply reports whether the promise or pledge was granted. A grant is already on disk.
type PledgeReply struct {
	Granted bool
	// Taken reports that the server already belongs to a cluster, or has voted in one.
	Taken bool
	// ClusterID is the responding server's cluster ID, if it has one.
	ClusterID string
	// Promised is the highest ballot that the server has promised.
	Promised Ballot
	// Pledge is the server's current pledge, or nil.
	Pledge *Pledge
	Reason string // why the request was refused; shown to operators
}

// RaftStatsRequest asks for a server's raft log position.
type RaftStatsRequest struct {
	Target
	ID string `cbor:",omitempty"` // the node ID that the caller expects at this address; optional
}

// RaftStatsReply reports a server's raft log position and last leader contact.
type RaftStatsReply struct {
	LastContact time.Duration // time since the leader's last message; 0 on the leader, negative if never contacted
	LastTerm    uint64
	LastIndex   uint64
	ClusterID   string
	HasID       bool `cbor:",omitempty"` // the server's node ID matches RaftStatsRequest.ID
	// Survivors names the servers with data that this empty server has met, and without which it founds no empty cluster.
	Survivors []string `cbor:",omitempty"`
	// Age is the time since the server has founded its cluster, has seen a restore, or was told to join. Release 0.8.0 sends none.
	Age    time.Duration `cbor:",omitempty"`
	Uptime time.Duration `cbor:",omitempty"` // the time since the server's start
}

// RaftDemoteRequest asks the leader to permit the repair of a damaged server.
type RaftDemoteRequest struct {
	Target
	ID        string
	Address   string
	ClusterID string // empty if the server no longer knows its cluster ID
}

// RaftDemoteReply reports whether the server may delete its data and join again.
type RaftDemoteReply struct {
	Granted bool
	Reason  string // why the request was refused; shown to operators
	// Applied is the leader's index when it grants the request.
	Applied uint64 `cbor:",omitempty"`
}

// RaftHistoryRequest carries the caller's own history, so that one call lets both servers notice a fork.
type RaftHistoryRequest struct {
	Target
	ClusterID string
	Lineage   lineage.Lineage
	HasLeader bool `cbor:",omitempty"` // see lineage.Server
	HasRival  bool `cbor:",omitempty"` // the caller knows of another history, or has stopped because of one
	// Dropped is set while the caller's reply would contain a DroppedHistory.
	Dropped bool `cbor:",omitempty"`
	// Caller is the server that asks. Release 0.8.0 omits it.
	Caller lineage.Machine `cbor:",omitzero"`
}

// RaftHistoryReply describes a server's history. Server.Collides refers to the last entry of the caller.
type RaftHistoryReply struct {
	ClusterID  string
	Server     lineage.Server
	Names      map[string]string // the node names of Server.Voters by ID, which a server with an old disk may not know
	Epoch      uint64
	Datacenter string          `cbor:",omitempty"` // from the server's configuration
	Dropped    *DroppedHistory `cbor:",omitempty"` // nil unless the cluster has yet to exceed a history that this server has dropped
	Report     lineage.Report
	Dismissed  []string `cbor:",omitempty"` // the IDs of the rivals that an operator has removed at this server's side
}

// DroppedHistory says how far a dropped history had come. Agents and name servers may have seen these numbers.
type DroppedHistory struct {
	Epoch, Index uint64
	Serials      []dnszone.Mark
}

// RaftForksReply lists the servers that have something to report.
type RaftForksReply struct {
	Servers lineage.Reports
}

// Conditions returns the faults that the servers report.
func (r RaftForksReply) Conditions() condition.List { return r.Servers.Conditions() }

// RaftSumRequest asks for the checksum of a server's state at a checkpoint.
type RaftSumRequest struct {
	Target
	Index uint64
}

// RaftSumReply carries the checksum of a server's state at a checkpoint.
type RaftSumReply struct {
	Known   bool              // false if the server has not reached the checkpoint or has no checksum of it
	Sum     string            // comparable only between servers that run the same version
	Tables  map[string]string // per-table checksums, for locating differences
	Version string            // the server's software version
}

// RaftCompareRequest asks the leader to compare the state checksums of all servers.
type RaftCompareRequest struct{ Target }

// RaftState identifies a server and gives its state checksum at a checkpoint.
type RaftState struct {
	ID, Node      string
	Voter, Leader bool
	RaftSumReply
}

// RaftCompareReply is the result of comparing all servers.
type RaftCompareReply struct {
	Index   uint64 // raft index of the checkpoint
	Same    bool   // all servers have answered with the same checksum
	Agreed  string // the checksum shared by a majority of voters, or ""
	Version string // software version of the voters in that majority
	Servers []RaftState
}

// RaftConfigurationRequest asks for the servers of the raft cluster.
type RaftConfigurationRequest struct{ ReadOptions }

// RaftServer describes a raft peer in the format used by /v1/operator/raft/configuration.
type RaftServer struct {
	ID              string
	Node            string
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64
	// Status is the server's gossip status: "alive", "failed" or "left". It is "" if the server is not in the gossip pool.
	Status string `cbor:",omitempty" json:"-"`
	// CatalogName is the node name in the catalog of another server that is not in the gossip pool.
	CatalogName string `cbor:",omitempty" json:"-"`
}

// RaftConfigurationReply lists the servers in the raft configuration.
type RaftConfigurationReply struct {
	Servers []*RaftServer
	Index   uint64 // log index of the last configuration change
	// Foreign names the live servers in the gossip pool that belong to a different cluster.
	Foreign []string `json:",omitempty"`
	// Expired names the voters that were dropped after reconnect_timeout, and were neither replaced nor removed by an operator.
	Expired []string `json:"-" cbor:"Expired,omitempty"`
}

// RaftPeerRequest selects a server by ID or address. If both are empty the leader chooses one.
type RaftPeerRequest struct {
	Target
	ID      string
	Address string
}

type RaftTransferReply struct{ Success bool }

// AutopilotRequest asks for the configuration, health or state of autopilot.
type AutopilotRequest struct{ ReadOptions }

// AutopilotSetRequest replaces autopilot's configuration.
type AutopilotSetRequest struct {
	Target
	Config catalog.Autopilot
	// CAS replaces the configuration only if its ModifyIndex is still Config.ModifyIndex.
	CAS bool
}

// AutopilotSetReply reports whether the configuration was replaced.
type AutopilotSetReply struct{ Set bool }

// AutopilotServer is autopilot's view of a server.
type AutopilotServer struct {
	ID          string
	Name        string
	Address     string
	NodeStatus  string // alive, failed, left
	Version     string
	LastContact time.Duration
	LastTerm    uint64
	LastIndex   uint64
	Healthy     bool
	StableSince time.Time
	Status      string // leader, voter, non-voter, staging, none
	Voter       bool
	Leader      bool
	Meta        map[string]string
	NodeType    string
}

// AutopilotHealthReply reports the health of the cluster and of each server.
type AutopilotHealthReply struct {
	Healthy          bool
	FailureTolerance int
	Servers          []AutopilotServer // sorted: leader, voters, others; healthy ones first
}

// AutopilotStateReply reports autopilot's complete view of the cluster.
type AutopilotStateReply struct {
	Healthy          bool
	FailureTolerance int
	Servers          map[string]AutopilotServer
	Leader           string
	Voters           []string
}
