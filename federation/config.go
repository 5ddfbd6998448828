package federation

import (
	"context"
	"net"
	"time"

	"consul.internal/federation/border"
	"consul.internal/internal/memory"
	"consul.internal/model/capability"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Server describes a server discovered through the LAN or WAN gossip pool.
type Server struct {
	ID         string // node ID, which stays the same when the address changes
	Name       string
	Addr       string // RPC address as host:port
	Datacenter string
	RTT        time.Duration    // estimated round-trip time; 0 if unknown
	Failed     bool             // the WAN pool reports the server as failed; remote servers only
	Level      capability.Level // capability level from the server's gossip tags; 0 if unknown
	Indirect   bool             // a remote server that is reachable only over a connection forwarded by a hub
	Spoke      bool             // a remote server that has dialed a link to this datacenter, and uses it as its hub
	Handshakes bool             // connections begin with the cluster handshake of package wire
	Cluster    string           // the raft cluster to expect in the handshake; "" accepts any
}

// Local is the server in this process.
type Local interface {
	remote.Handler
	// LeaderID returns the node ID of the leader, or "" if there is none.
	LeaderID() string
}

// Config configures a Router.
type Config struct {
	Datacenter string
	NodeID     string // this agent's ID, so that it never dials itself
	NodeName   string
	// HoldTimeout is how long a call waits for a leader (rpc_hold_timeout).
	HoldTimeout time.Duration
	// CallTimeout limits how long a client agent waits for a non-blocking call, if it is
	// shorter than HoldTimeout (limits.rpc_client_timeout). 0 means no separate limit.
	CallTimeout time.Duration
	// Heartbeat is the heartbeat interval requested for view subscriptions.
	Heartbeat time.Duration
}

type Deps struct {
	Local Local // nil on client agents
	// Dial connects to a server.
	Dial func(context.Context, Server) (net.Conn, error)
	// DialNames opens a connection for view subscriptions.
	DialNames func(context.Context, Server) (net.Conn, error)
	// Pong returns this agent's reply to a server's ping. It is used by push.Client and Router.Ping.
	Pong func() push.Pong
	// Answer answers the questions of servers. It is optional.
	Answer push.Answerer
	// Contract says which operations may be retried.
	Contract rpc.Contract
	// Followed returns a Caller backed by this server's copy of a followed Consul datacenter, or nil if the server has no copy of
	// the given datacenter.
	Followed func(datacenter string) rpc.Caller
	// FollowedFeed returns the Feed of this server's copy of a followed Consul datacenter, or nil.
	FollowedFeed func(datacenter string) *view.Feed
	// Token returns the agent's DNS token. The field is nil if ACLs are disabled.
	Token func() string
	// Gate checks what goes to other datacenters. It is nil unless this is an enrolled server.
	Gate *border.Gate
	// MayBeCopy reports whether this server may be a copy of another one. Its calls then reach no other server of its datacenter,
	// so that it cannot change its original's catalog entry. It is optional.
	MayBeCopy func() bool
	// ClusterSize returns the number of members in the datacenter.
	ClusterSize func() int
	// Memory admits the large replies. It is optional.
	Memory *memory.Replies
	Logger *zap.Logger
}

const (
	// firstTry is the timeout for the first attempt of a non-blocking call; it doubles each time it
	// expires. It is long enough for a busy server, yet short enough that users do not notice a
	// hung one.
	firstTry = time.Second
	// pauseMin is the initial backoff while waiting for a leader. It is short compared with an election, which takes about a
	// second. The maximum backoff is:
	//   - pauseMaxLocal for calls to the in-process server;
	//   - pauseMaxClient for a client agent's calls to its servers;
	//   - pauseMaxRelay for a server's calls to its peers, which it makes on behalf of all its clients.
	pauseMin       = 25 * time.Millisecond
	pauseMaxLocal  = 50 * time.Millisecond
	pauseMaxClient = 100 * time.Millisecond
	pauseMaxRelay  = 400 * time.Millisecond
	// leaderLook is how often a pending call checks for a leader change, so that it does not keep
	// waiting on a hung former leader.
	leaderLook = 100 * time.Millisecond
	// forwardShare is the fraction of a forwarded call's remaining time allotted to the leader. The
	// rest is reserved for reporting a timeout to the caller.
	forwardShare = 0.8
	// coolDown is how long an unresponsive server stays at the back of the list.
	coolDown = 10 * time.Second
	// rebalanceMin and rebalanceMax bound how long a client agent stays with one server. Switching
	// periodically evens out the load after servers are added or removed.
	rebalanceMin = 2 * time.Minute
	rebalanceMax = 3 * time.Minute
	// movesPerServer limits how many client agents per second switch to each server in a large
	// cluster.
	movesPerServer = 64
	// probeTimeout is the time limit for a ping.
	probeTimeout = time.Second
	// remoteHold is how long a call keeps trying to reach a remote datacenter. It is long enough to
	// replace a broken connection.
	remoteHold = 2 * time.Second
	// probeEvery is how often unresponsive remote servers are pinged. Calls prefer other servers
	// until a ping succeeds. The pings cost little more than the gossip pool's own probes.
	probeEvery = 500 * time.Millisecond
	// relayTries is the maximum number of relays that a call tries per round.
	relayTries = 3
	// shortestTry is the least time that a forwarded call gives a remote server. The shares of several hops can leave less than a
	// narrow path needs while it carries a paced transfer.
	shortestTry = 600 * time.Millisecond
	// relayShare is the fraction of a forwarded call's remaining time allotted to each server. It
	// leaves enough time to try a second server.
	relayShare = 0.4
	// rttStep is the precision for comparing round-trip times.
	rttStep = 10 * time.Millisecond
	// blockingSlack pads the deadline of a blocking call, on top of the server's 1/16 jitter and the
	// hold timeout. It leaves time for the result to wait for its turns at a busy server.
	blockingSlack = time.Minute
)
