package server

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"time"

	"consul.internal/acl"
	"consul.internal/model/arrival"
	"consul.internal/model/backup"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/server/backend"
	"consul.internal/server/replication"
	"consul.internal/store"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Router reaches other agents. It is implemented by federation.Router.
type Router interface {
	rpc.Caller
	Ping(node, nodeID string) (push.Heard, bool)
	Connected() []string
}

// Views holds the in-memory catalogs of remote datacenters. It is implemented by datacenters.Views.
type Views interface {
	backend.Names
	Status(datacenter string) view.MirrorStatus
	Subscribe(ctx context.Context, datacenter string, limit *view.Detour, wake func()) (view.Subscriber, error)
}

// Attach sets Remote, Ping, Connected, Feed, Names, Relay and Mirror in the Deps. The router, the feed and the views need the
// Server, and so cannot exist before it. Call Attach before any other goroutine uses the Server.
func (s *Server) Attach(r Router, feed *view.Feed, v Views) error {
	s.Remote, s.Names = r, v
	s.deps.Remote, s.deps.Ping, s.deps.Connected = r, r.Ping, r.Connected
	s.deps.Feed, s.deps.Names, s.deps.Relay, s.deps.Mirror = feed, v, v.Subscribe, v.Status
	return s.deps.check()
}

// Deps holds the dependencies of a Server. All fields except Primary are required. Attach sets the fields whose values cannot be
// created before the Server.
type Deps struct {
	Store       *store.Store
	Feed        *view.Feed // pushes changes of the store to views
	Pools       Pools
	Datacenters DatacenterPool // other datacenters
	Clusters    replication.Clusters
	Log         *zap.Logger
	// Remote calls remote datacenters.
	Remote rpc.Caller
	// Peers returns the other running servers of this datacenter.
	Peers func() []rpc.Caller
	// Primary resolves tokens that are not replicated from the primary datacenter. It is unused while this
	// datacenter is the primary, and nil when ACLs are disabled.
	Primary *acl.Resolver
	// Names is the in-memory view of remote datacenters' services.
	Names backend.Names
	// Ping pings the agent of a node, and returns its last answer; see push.Server.Ping.
	Ping func(node, nodeID string) (push.Heard, bool)
	// Connected returns the case-folded names of the client agents that have a push session with this server.
	Connected func() []string
	// Members returns the members of a gossip pool.
	Members func(wan bool) []catalog.Member
	// Answer returns this agent's own answer to an inquiry.
	Answer func(context.Context, rpc.Question) rpc.Answer
	// AskClients asks the client agents that have a push session with this server; see push.Server.Ask.
	AskClients func(ctx context.Context, q rpc.Question, to rpc.Audience, got func(node string, a rpc.Answer)) error
	// FindMoves returns the value for a drain's arrival.Change.Moves.
	FindMoves func(context.Context, *arrival.Change) arrival.Moves
	// RefusedAgents returns the client agents whose DNS token this server has refused.
	RefusedAgents func() []string
	// Twins returns the nodes whose name is claimed by two running agents.
	Twins func() []rpc.Twins
	// FullSteeredPorts returns the live agents whose steered port refuses lists, sorted.
	FullSteeredPorts func() []string
	// DeadRecursors returns the addresses of the recursors that do not answer this server.
	DeadRecursors func(context.Context) []string
	// Disconnected returns the live client agents that have no push session with any server. Only the leader tracks them.
	Disconnected func() []rpc.DisconnectedAgent
	// OtherCluster returns the running cluster whose agents this restored one leaves alone, or nil. Only the leader knows it.
	OtherCluster func() *rpc.OtherCluster
	// RemoteServers returns the servers of the other datacenters.
	RemoteServers func() []backend.RemoteServer
	// TransfersDomain reports whether dns_config.transfer lets secondary name servers transfer the agent's domain.
	TransfersDomain func() bool
	// Dial connects to the primary of a secondary zone, or to an identity provider, by TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Leases tracks session TTLs while this server is the leader.
	Leases Leases
	// Heartbeat notes the heartbeat of a node while this server is the leader.
	Heartbeat func(node string, outdated bool)
	// LacksHealth is called when an agent has written its node, and the node has no serfHealth check.
	LacksHealth func(node string)
	// ClusterAge is lan.Pool.ClusterAge.
	ClusterAge func() time.Duration
	// NodeRenamed is called when a node has moved to a new name, which the gossip pool may not know.
	NodeRenamed func()
	// Deregistered is called when a client other than a node's agent has removed one of the node's services or checks.
	Deregistered func(node string)
	// Followed returns the status of the external Consul datacenters being followed.
	Followed func() []rpc.FollowedDatacenter
	// BackupBefore returns this server's last backup from before a raft index, or nil.
	BackupBefore func(ctx context.Context, index uint64) *backup.Archive
	// DNSToken returns the ACL token that this server uses for DNS queries.
	DNSToken func() string
	// Mirror returns the status of this server's view of a remote datacenter.
	Mirror func(datacenter string) view.MirrorStatus
	// RoundTrips returns the estimated round trips to remote datacenters.
	RoundTrips func() map[string]time.Duration
	// Links returns this server's links with other datacenters.
	Links func() []condition.Link
	// Problems returns the faults between datacenters that this server has found.
	Problems func() []condition.FederationProblem
	// Setup diagnoses this server's set-up.
	Setup SetupChecker
	// FollowedFeed returns the Feed of a followed datacenter, or nil.
	FollowedFeed func(datacenter string) *view.Feed
	// Relay opens a subscription session that relays a remote datacenter's catalog; see datacenters.Views.Subscribe.
	Relay func(ctx context.Context, datacenter string, limit *view.Detour, wake func()) (view.Subscriber, error)
}

// check returns an error if a dependency is missing, which would otherwise show only when a request needs it.
func (d *Deps) check() error {
	for field, value := range reflect.ValueOf(*d).Fields() {
		if value.IsZero() && field.Name != "Primary" {
			return fmt.Errorf("bug: server: Deps.%s is required", field.Name)
		}
	}
	return nil
}
