package wire

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
)

// Config configures a Mux.
type Config struct {
	// Addr is the address to listen on ("host:port"); "" only permits dialing, for client
	// agents.
	Addr string
	// ConnsPerAddress bounds the connections from one address; 0 disables the limit.
	ConnsPerAddress int
	// Conns bounds all connections; 0 disables the limit.
	Conns int
	// HandshakeTimeout bounds the time until a connection's type and peer are known, in both
	// directions.
	HandshakeTimeout time.Duration
}

const (
	// connsPerAddress is Consul's default. One agent needs far fewer, and other agents are not
	// affected by so many.
	connsPerAddress = 100
	// conns bounds all connections: one or two of each agent of a large datacenter.
	conns = 1 << 16
	// handshakeTimeout is Consul's default. It allows for many round trips on any network.
	handshakeTimeout = 5 * time.Second
	// tlsSlots is the number of concurrent TLS handshakes, in addition to ConnsPerAddress. Each
	// may use 100 KiB of memory before its peer is verified. Further ones wait.
	tlsSlots = 256
	// maxPendingBytes bounds the memory of all connections whose type is not known yet. It
	// suffices for some thousand TLS handshakes with certificates.
	maxPendingBytes = 16 << 20
	// acceptPause is the pause after the listener has failed, for example because there are too
	// many open files.
	acceptPause = 100 * time.Millisecond
	// keepIdle, keepInterval and keepCount detect a peer that has disappeared within half a
	// minute, so that its connection does not count for long.
	keepIdle     = 15 * time.Second
	keepInterval = 5 * time.Second
	keepCount    = 3
)

// DefaultConfig returns the defaults.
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

// Network listens and dials. Addresses are "host:port".
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Deps are the components that a Mux uses.
type Deps struct {
	Network Network // optional; nil uses TCP
	Logger  *zap.Logger
	TLS     *tlsx.Protocol // optional; nil disables TLS
	// ClusterID returns the ID of this server's raft cluster, or "" if it is unknown.
	ClusterID func() string
	NodeID    string
	// Enroll serves a connection of tlsx.EnrollProtocol; required if TLS accepts those.
	Enroll func(context.Context, net.Conn) error
}

// tcp is the TCP network of this machine.
type tcp struct{}

func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: keepIdle, Interval: keepInterval, Count: keepCount}
}

func (tcp) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l := net.ListenConfig{KeepAliveConfig: keepAlive()}
	return l.Listen(ctx, "tcp", addr)
}

func (tcp) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive()}
	return d.DialContext(ctx, "tcp", addr)
}
