package federation

import (
	"context"
	"net"
	"time"

	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"go.uber.org/zap"
)

// Server is a server in the gossip pools.
type Server struct {
	ID         string // node ID, which stays the same when the address changes
	Name       string
	Addr       string // host:port for calls
	Datacenter string
	RTT        time.Duration // estimated; 0 if unknown
	Failed     bool          // according to the WAN pool; for remote servers only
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
	NodeID     string // of this agent, which is never called over the network
	NodeName   string
	// HoldTimeout is how long a call waits for a leader (rpc_hold_timeout).
	HoldTimeout time.Duration
	// CallTimeout limits how long a client agent waits for a non-blocking call, if it is
	// shorter than HoldTimeout (limits.rpc_client_timeout). 0 means no separate limit.
	CallTimeout time.Duration
	// Heartbeat is the interval of heartbeats that subscriptions to names ask for.
	Heartbeat time.Duration
}

// Deps has the dependencies of a Router.
type Deps struct {
	Local Local // nil on client agents
	// Dial connects to a server. Optional; without it no other server can be reached.
	Dial func(context.Context, Server) (net.Conn, error)
	// DialNames connects to a server for subscriptions to names. Optional; without it they use
	// Dial.
	DialNames func(context.Context, Server) (net.Conn, error)
	// Contract says which operations may be retried. Optional; the default is rpc.All().
	Contract rpc.Contract
	// Followed returns the Caller of a datacenter that this server answers for from a copy, or
	// nil. Optional.
	Followed func(datacenter string) rpc.Caller
	// ClusterSize returns the number of members in the datacenter. Optional.
	ClusterSize func() int
	Logger      *zap.Logger
}

const (
	// firstTry is the time limit for the first attempt of a non-blocking call. Each further
	// attempt may take twice as long. It is longer than a busy server needs, and short enough
	// that a user does not notice a frozen one.
	firstTry = time.Second
	// pauseMin is the first pause of a call that waits for a leader. It is short compared with
	// an election, which takes about a second. The pauses grow up to a limit: pauseMaxLocal for
	// asking the server in this process, pauseMaxClient for a client agent asking its servers,
	// and pauseMaxRelay for a server asking others on behalf of all its clients.
	pauseMin       = 25 * time.Millisecond
	pauseMaxLocal  = 50 * time.Millisecond
	pauseMaxClient = 100 * time.Millisecond
	pauseMaxRelay  = 400 * time.Millisecond
	// leaderLook is how often a call to the leader checks whether there is a new leader, which
	// would answer sooner than a frozen one.
	leaderLook = 100 * time.Millisecond
	// forwardShare is the part of a forwarded call's remaining time that the leader gets. The
	// rest is for reporting that it did not answer.
	forwardShare = 0.8
	// coolDown is how long a server that did not answer is tried last.
	coolDown = 10 * time.Second
	// rebalanceMin and rebalanceMax limit how long a client agent uses the same server.
	// Changing it spreads the load after servers were added or removed.
	rebalanceMin = 2 * time.Minute
	rebalanceMax = 3 * time.Minute
	// movesPerServer limits how many client agents per second change to one server in a large
	// cluster.
	movesPerServer = 64
	// probeTimeout is the time limit for a ping.
	probeTimeout = time.Second
	// remoteHold is how long a call retries to reach a remote datacenter. A broken connection
	// is replaced in that time.
	remoteHold = 2 * time.Second
	// probeEvery is the interval of pings to remote servers that did not answer. Until they do,
	// calls use other servers. The pings cost little more than the gossip pool's own.
	probeEvery = 500 * time.Millisecond
	// relayTries is the maximum number of relays in one round of a call.
	relayTries = 3
	// relayShare is the part of a call's remaining time that one server gets when the call is
	// forwarded. It leaves time for a second one.
	relayShare = 0.4
	// rttStep is the precision for comparing round-trip times.
	rttStep = 10 * time.Millisecond
	// blockingSlack is added to the time limit of a blocking call, in addition to the server's
	// jitter of a sixteenth and the hold timeout.
	blockingSlack = 10 * time.Second
)
