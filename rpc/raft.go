package rpc

import (
	"time"

	"consul.internal/catalog"
)

// Operations among servers and on the raft cluster that they form.
var (
	// RaftPledge asks a server to take part in the bootstrap of a cluster.
	RaftPledge = Method[PledgeRequest, PledgeReply]{Name: "Raft.Pledge", Idempotent: true}
	// RaftStats asks a server for the position of its log.
	RaftStats = Method[RaftStatsRequest, RaftStatsReply]{Name: "Raft.Stats", Idempotent: true}
	// RaftDemote asks the leader to take the vote of the calling server, which has damaged data
	// and will copy everything from the others.
	RaftDemote = Method[RaftDemoteRequest, RaftDemoteReply]{Name: "Raft.Demote", Idempotent: true}
	// RaftLeave asks the leader to remove the calling server from the cluster.
	RaftLeave = Method[RaftPeerRequest, Empty]{Name: "Raft.Leave", Idempotent: true}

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

// Less reports whether b is below c.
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
	Set       []Founder // by ID
}

// PledgeRequest asks for a promise, or with Pledge set for the pledge itself.
type PledgeRequest struct {
	Target
	Ballot Ballot
	Pledge *Pledge
	// Archive is the SHA-256 of the archive that the cluster begins with; "" for an empty cluster.
	Archive string
}

// PledgeReply reports whether the promise or pledge was made. It is then on disk.
type PledgeReply struct {
	Granted bool
	// Taken reports that the server already belongs to a cluster, or has voted in one.
	Taken bool
	// ClusterID is that of the server, if it has one.
	ClusterID string
	// Promised is the highest ballot that the server has promised.
	Promised Ballot
	// Pledge is the server's current pledge, or nil.
	Pledge *Pledge
	Reason string // for a refusal; shown to operators
}

// RaftStatsRequest asks for the position of a server's log.
type RaftStatsRequest struct{ Target }

// RaftStatsReply has the position of a server's log.
type RaftStatsReply struct {
	LastContact time.Duration // time since the last message of the leader; 0 on the leader, negative if there was none
	LastTerm    uint64
	LastIndex   uint64
	ClusterID   string
}

// RaftDemoteRequest asks the leader to permit the repair of a damaged server.
type RaftDemoteRequest struct {
	Target
	ID        string
	Address   string
	ClusterID string // if the server still knows it
}

// RaftDemoteReply reports whether the server may delete its data and join again.
type RaftDemoteReply struct {
	Granted bool
	Reason  string // for a refusal; shown to operators
}

// RaftSumRequest asks for the checksum of a server's state at a checkpoint.
type RaftSumRequest struct {
	Target
	Index uint64
}

// RaftSumReply has the checksum of a server's state at a checkpoint.
type RaftSumReply struct {
	Known   bool              // false if the server has not reached the checkpoint or has no checksum of it
	Sum     string            // equal for equal states in one version of the program
	Tables  map[string]string // by table, to find where states differ
	Version string            // of the program
}

// RaftCompareRequest compares the states of all servers.
type RaftCompareRequest struct{ Target }

// RaftState is a server's state at a checkpoint.
type RaftState struct {
	ID, Node      string
	Voter, Leader bool
	RaftSumReply
}

// RaftCompareReply is the result of comparing all servers.
type RaftCompareReply struct {
	Index   uint64 // of the checkpoint
	Same    bool   // all servers have answered with the same checksum
	Agreed  string // the checksum of more than half of the voters, or ""
	Version string // of the program on those voters
	Servers []RaftState
}

// RaftConfigurationRequest asks for the servers of the raft cluster.
type RaftConfigurationRequest struct{ ReadOptions }

// RaftServer is a server of the raft cluster, in the form of /v1/operator/raft/configuration.
type RaftServer struct {
	ID              string
	Node            string
	Address         string
	Leader          bool
	ProtocolVersion string
	Voter           bool
	LastIndex       uint64
}

// RaftConfigurationReply has the servers of the raft cluster.
type RaftConfigurationReply struct {
	Servers []*RaftServer
	Index   uint64 // of the log entry that last changed them
	// Foreign has the names of the living servers in the gossip pool that belong to another cluster.
	Foreign []string `json:",omitempty"`
}

// RaftPeerRequest selects a server by ID or address. If both are empty the leader chooses one.
type RaftPeerRequest struct {
	Target
	ID      string
	Address string
}

// RaftTransferReply is the result of a transfer of leadership.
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

// AutopilotHealthReply is the health of the servers.
type AutopilotHealthReply struct {
	Healthy          bool
	FailureTolerance int
	Servers          []AutopilotServer // sorted: leader, voters, others; healthy ones first
}

// AutopilotStateReply is the whole state of autopilot.
type AutopilotStateReply struct {
	Healthy          bool
	FailureTolerance int
	Servers          map[string]AutopilotServer
	Leader           string
	Voters           []string
}
