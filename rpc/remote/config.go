package remote

import (
	"context"
	"net"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/memory"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// maxText is the maximum length of an error message, far more than any readable message needs.
	maxText = 16 << 10
	// maxHeader is the maximum size of a request's headers, which are typically about 200 bytes.
	maxHeader = 16 << 10
	// maxTrailer is the maximum size of a reply's headers. It fits an error message of maxText bytes
	// in which every byte is escaped.
	maxTrailer = 3*maxText + maxHeader
	// maxStreams is the maximum number of concurrent calls on one connection. Each blocking query
	// that an agent forwards counts as one call. A Conn stays below it; see maxCalls.
	maxStreams = 4096
	// streamWorkers is the number of goroutines that the server reuses for calls, because a new goroutine must grow its stack
	// several times. It is not a limit: while all workers are busy, for example with blocking queries, a call gets a new goroutine.
	streamWorkers = 16
	// connectTimeout bounds each connection attempt, and backoffMax caps the delay between
	// attempts, so that agents reconnect within a second of a server's return.
	connectTimeout = time.Second
	backoffMax     = time.Second
	backoffBase    = 100 * time.Millisecond
	// Over a WAN, dial attempts overlap and the backoff is shorter. Connections therefore recover
	// quickly after an outage, even though the kernel waits a second before retransmitting a lost
	// SYN. This is affordable because few agents connect over a WAN.
	redialInterval = 300 * time.Millisecond
	backoffWAN     = 300 * time.Millisecond
	// connectWAN replaces connectTimeout for a remote server, which may be too far for that but cannot be measured without a
	// connection. Calls wait for less; see awaitConnection.
	connectWAN = 10 * time.Second
	// redialTime is how long after its last call a Conn keeps redialing a server of the local datacenter. Without this limit, gRPC
	// would redial until idleTimeout, and after an outage 10,000 agents would open thousands of unneeded connections a second.
	redialTime = 2 * time.Second
	// handshakeTimeout is how long the server waits for a new connection's handshake.
	handshakeTimeout = 5 * time.Second
	// idleTimeout is how long an unused connection stays open; the next call reconnects. Most
	// client agents call a server only every few minutes, and an open connection costs memory at
	// both ends.
	idleTimeout = 30 * time.Second
	// streamWindow and connWindow are HTTP/2's flow control windows, large enough for
	// 100 Mbit/s with a round trip of 100 ms. If they were not fixed, gRPC would send
	// pings to measure the connection.
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	// ioBuffer is the size of the buffers of a connection. Most messages are smaller.
	ioBuffer = 8 << 10
	// The server pings a client that has been idle for keepaliveTime and waits keepaliveTimeout for
	// the response. This frees the connections of dead clients.
	keepaliveTime    = time.Minute
	keepaliveTimeout = 20 * time.Second
	// keepaliveMin is the minimum interval allowed between a client's HTTP/2 pings. Conn itself
	// sends none.
	keepaliveMin = 10 * time.Second
	// A connection with calls in flight is expected to receive data every pingInterval. It is
	// closed after pingMisses silent intervals, plus the slack of its path.
	pingInterval = 500 * time.Millisecond
	pingMisses   = 3
	// quietFor is how long a connection with only long-running calls may skip pings while ConnConfig.LastHeard shows that the
	// server is alive. After that it must ping anyway, because a firewall can drop a single connection.
	quietFor = 5 * time.Second
)

// Handler serves calls from other agents. Implementations can use Hop to learn how many servers
// a call has passed through.
type Handler interface {
	rpc.Caller
	// ServeStream serves a stream, which ends when ServeStream returns.
	ServeStream(ctx context.Context, name string, c rpc.Stream) error
}

type ServerDeps struct {
	Handler Handler
	// Contract lists the permitted operations.
	Contract rpc.Contract
	// Permit returns an error if the peer of c may not call the operation.
	Permit func(c net.Conn, operation string) error
	// CPU gives the calls their turns. Nil limits nothing.
	CPU *cpu.Limiter
	// Memory admits the large replies. Nil gives the server budgets of its own.
	Memory *memory.Replies
	Logger *zap.Logger
}

// ConnConfig specifies which server a Conn connects to, and how.
type ConnConfig struct {
	Addr string // host:port
	// Dial opens a connection, with TLS if necessary.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Trip is the round trip to a server of a remote datacenter, and nil for any other. The Conn measures it with each ping.
	Trip *roundtrip.Estimate
	// LastHeard returns when data last arrived from the server on another connection. The field is nil if there is no other
	// connection.
	LastHeard func() time.Time
	// Memory admits the large replies. Nil gives the Conn budgets of its own.
	Memory *memory.Replies
}
