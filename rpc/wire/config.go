package wire

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/rpc/keyed"
)

type Config struct {
	// Addr is the "host:port" to listen on. If it is empty, as on client agents, the Mux only dials.
	Addr string
	// ConnsPerAddress bounds the connections from one address; 0 disables the limit.
	ConnsPerAddress int
	// Conns limits the total number of incoming connections; 0 disables the limit.
	Conns int
	// HandshakeTimeout limits the time allowed for establishing a connection's protocol and peer.
	// It applies to both incoming and outgoing connections.
	HandshakeTimeout time.Duration
}

const (
	// connsPerAddress matches Consul's default. It is far more than one agent needs, yet too few to
	// crowd out other agents.
	connsPerAddress = 100
	// conns is the default total limit: one or two connections per agent in a large datacenter.
	conns = 1 << 16
	// handshakeTimeout is Consul's default. It allows for many round trips on any network.
	handshakeTimeout = 5 * time.Second
	// tlsSlots limits concurrent TLS handshakes: at most tlsSlots+ConnsPerAddress run at once, and the rest wait. Each may use 100
	// KiB of memory before its peer is verified.
	tlsSlots = 256
	// maxPendingBytes limits the total memory used by connections that are not yet identified. It
	// is enough for a few thousand TLS handshakes with certificates.
	maxPendingBytes = 16 << 20
	// acceptPause is the delay after a failed Accept, such as when there are too many open files.
	acceptPause = 100 * time.Millisecond
	// These TCP keepalive settings detect a dead peer within 30 seconds, so that its connection
	// soon stops counting against the limits.
	keepIdle     = 15 * time.Second
	keepInterval = 5 * time.Second
	keepCount    = 3
)

// DefaultConfig returns a Config with the default limits and timeout, and no listen address.
func DefaultConfig() Config {
	return Config{ConnsPerAddress: connsPerAddress, Conns: conns, HandshakeTimeout: handshakeTimeout}
}

// Validate returns an error for invalid settings.
func (c Config) Validate() error {
	switch {
	case c.ConnsPerAddress < 0 || c.Conns < 0:
		return fault.Newf(fault.Invalid, "limits on connections (limits.rpc_max_conns_per_client) must not be negative")
	case c.HandshakeTimeout <= 0:
		return fault.Newf(fault.Invalid, "limits.rpc_handshake_timeout must be more than 0")
	}
	return nil
}

// Network abstracts listening and dialing. Addresses have the form "host:port".
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

type Deps struct {
	Network Network // optional; nil uses TCP
	Logger  *zap.Logger
	TLS     *tlsx.Protocol // optional; nil disables TLS
	Keys    *keyed.Guard   // optional; nil asks for no gossip key, and proves none
	// ClusterID returns the ID of this server's raft cluster, or "" if it is unknown.
	ClusterID func() string
	// Home returns the cluster that this server belongs to while ClusterID is "", as during a repair. It may return "" too.
	Home       func() string
	NodeID     string
	Datacenter string // the local datacenter; incoming cluster handshakes must name it
	// Replaced is called with the address of a server that seems to have been replaced. That server has answered the cluster
	// handshake with a different cluster ID, or has closed the connection. Replaced must not block.
	Replaced func(addr string)
	// Enroll serves connections that negotiate tlsx.EnrollProtocol. It is required if TLS offers
	// that protocol.
	Enroll func(context.Context, net.Conn) error
	// Exchange serves connections that negotiate tlsx.ExchangeProtocol. It is nil without identity_dir.
	Exchange func(context.Context, *tls.Conn) error
	// Link takes the connections that negotiate tlsx.LinkProtocol; see link.Links.Accept. It is nil on a client agent.
	Link func(c *tls.Conn, admit func(tlsx.Peer) error) bool
	// Route may supply the connection to a server of another datacenter, such as a stream of a link. If it returns nil, nil, the
	// Mux dials addr directly. The field is nil on a client agent.
	Route func(ctx context.Context, datacenter, addr string) (net.Conn, error)
}

func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: keepIdle, Interval: keepInterval, Count: keepCount}
}

func (across) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l := net.ListenConfig{KeepAliveConfig: keepAlive()}
	return l.Listen(ctx, "tcp", addr)
}
