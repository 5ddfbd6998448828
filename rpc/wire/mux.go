package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/model/reach"
	"consul.internal/rpc/keyed"
	"consul.internal/rpc/mtu"
)

// Mux multiplexes raft, RPC calls and catalog subscriptions on one port, and dials that port on
// other servers.
type Mux struct {
	cfg     Config
	deps    Deps
	log     *zap.Logger // sampled logger for errors caused by remote peers
	slots   chan struct{}
	crowd   *cpu.Turnstile // paces the TLS handshakes
	limiter *connlimit.Limiter
	raft    *Layer
	calls   *listener
	names   *listener
	paths   *listener
	stats   counts

	misdirected addressSet
	refusals    refusals
	dials       reach.Table // by datacenter and address
	handshakes  reach.Table // the TLS handshakes that this server has refused, by the peer's host
	sizes       *mtu.Dialer // nil without real TCP

	ctx    context.Context // canceled by Close
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	once   sync.Once
	err    error // result of Close

	mu       sync.Mutex
	listener net.Listener
	pending  map[net.Conn]struct{} // accepted but not yet delivered
	closed   bool
}

// errClosed is returned for connections that are interrupted by Close.
var errClosed = fmt.Errorf("the server port was closed, because this server shuts down: %w", net.ErrClosed)

var errAbandoned = errors.New("the client closed its connection to the server port during the TLS handshake")

// errSilent means that the client sent no data before closing the connection, or sent only an MTU probe.
var errSilent = errors.New("the client closed its connection to the server port before the first byte")

const (
	// Each message about remote peers is logged at most logLimit times per logPeriod.
	logPeriod = 10 * time.Second
	logLimit  = 20
)

// New validates cfg and returns a Mux. Call Open to start listening.
func New(cfg Config, deps Deps) (*Mux, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	m := &Mux{
		cfg: cfg, deps: deps, pending: map[net.Conn]struct{}{},
		slots: make(chan struct{}, tlsSlots+cfg.ConnsPerAddress), crowd: cpu.NewTurnstile(),
	}
	if deps.Network == nil {
		m.useTCP()
	}
	m.log = deps.Logger.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(c, logPeriod, logLimit, 0)
	}))
	m.limiter = connlimit.New(m.limits(cfg.ConnsPerAddress), func(c net.Conn, r connlimit.Refusal) {
		_ = c.Close() // best effort: the connection is being refused
		m.stats.limited.Add(1)
		text := "Connection refused: too many connections from this address (limits.rpc_max_conns_per_client)"
		if r.Total {
			text = "Connection refused: too many connections in total (LimitNOFILE; see docs/reference/ports-and-sizing.md)"
		}
		m.log.Warn(text, zap.Stringer("from", r.From), zap.Int("limit", r.Limit))
	})
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.calls, m.names, m.paths = newListener(m), newListener(m), newListener(m)
	m.raft = &Layer{listener: newListener(m)}
	return m, nil
}

// Open starts listening. It does nothing if Config.Addr is empty.
func (m *Mux) Open(ctx context.Context) error {
	if m.cfg.Addr == "" {
		return nil
	}
	l, err := m.deps.Network.Listen(ctx, m.cfg.Addr)
	if err != nil {
		return fmt.Errorf("could not open the server port: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		_ = l.Close()
		return errClosed
	}
	m.listener = m.limiter.Listen(l)
	m.wg.Go(func() { m.accept(m.listener) })
	return nil
}

// limits returns the connection limits. At a limit, unidentified connections are closed first.
// Until it is identified, a connection may send only a TLS handshake.
func (m *Mux) limits(perAddress int) connlimit.Limits {
	return connlimit.Limits{Total: m.cfg.Conns, PerAddress: perAddress, Replace: true, WaitingBytes: maxPendingBytes}
}

// SetLimit changes the limit on new connections from one address; 0 disables it.
func (m *Mux) SetLimit(perAddress int) { m.limiter.SetLimits(m.limits(perAddress)) }

// Close closes the port and all connections not yet handed to a listener. Connections that were
// returned by Accept remain the caller's responsibility.
func (m *Mux) Close() error {
	m.once.Do(func() {
		m.cancel(errClosed)
		m.mu.Lock()
		m.closed = true
		if m.listener != nil {
			m.err = m.listener.Close()
		}
		for c := range m.pending {
			_ = c.Close() // aborts the handshake
		}
		m.mu.Unlock()
		m.wg.Wait()
		m.sizes.Close()
	})
	return m.err
}

// Addr returns the address on which the Mux listens, or nil.
func (m *Mux) Addr() net.Addr {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listener == nil {
		return nil
	}
	return m.listener.Addr()
}

// RequireServer returns an error unless the peer of an accepted connection would be allowed to open a raft stream. As with raft,
// any peer qualifies if the server asks for neither a certificate nor the gossip key.
func (m *Mux) RequireServer(c net.Conn) error {
	if err := keyed.ConnOf(c).RequireServer(); err != nil {
		return err
	}
	switch c := c.(type) {
	case *tls.Conn:
		return m.deps.TLS.RequireServer(c.ConnectionState())
	case linkedConn:
		return errLinked
	}
	return nil
}

// Raft returns the Layer that accepts and dials raft streams.
func (m *Mux) Raft() *Layer { return m.raft }

// Calls returns the listener for RPC connections. It yields TLS connections as a *tls.Conn whose
// handshake is complete.
func (m *Mux) Calls() net.Listener { return m.calls }

// Names is like Calls, but returns the listener for catalog subscription connections.
func (m *Mux) Names() net.Listener { return m.names }

func (m *Mux) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) || m.ctx.Err() != nil {
			if err == nil {
				_ = c.Close()
			}
			return
		}
		if err != nil { // for example, too many open files; pause and retry
			m.log.Error("Cannot accept connections on the server port; retrying", zap.Error(err))
			select {
			case <-time.After(acceptPause):
			case <-m.ctx.Done():
			}
			continue
		}
		m.stats.accepted.Add(1)
		m.wg.Go(func() { m.serve(c) })
	}
}

// serve identifies a connection and hands it to the matching listener, or closes it on failure.
func (m *Mux) serve(raw net.Conn) {
	c := m.deps.TLS.Track(m.deps.Keys.Track(raw))
	if !m.track(c) {
		_ = c.Close()
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.HandshakeTimeout)
	defer cancel()
	out, to, err := m.identify(ctx, c)
	if err == nil && to == nil {
		m.serveLink(c, out.(*tls.Conn))
		return
	}
	if err == nil {
		peer := tlsx.Peer{Server: to == m.raft.listener}
		if t, ok := out.(*tls.Conn); ok {
			peer.TLS = new(t.ConnectionState())
		}
		err = c.Admit(peer)
	}
	if err == nil {
		err = out.SetDeadline(time.Time{})
	}
	m.untrack(c)
	if err == nil {
		connlimit.ConnOf(out).Busy()
	}
	if err == nil && to.deliver(ctx, out) {
		m.stats.handed.Add(1)
		if to == m.raft.listener {
			m.stats.raft.Add(1)
		}
		return
	}
	if err == nil {
		err = fault.Newf(fault.Unavailable,
			"the connection to the server port was not accepted in time: this server is overloaded or closing")
	}
	if errors.Is(err, errEnrolled) {
		_ = c.Close() // the reply was sent
		return
	}
	m.stats.refused.Add(1)
	_ = c.Close() // ignore TLS shutdown errors
	switch {
	case m.ctx.Err() != nil, errors.Is(err, errMisdirected):
	case errors.Is(err, errSilent): // a port scan or a TCP check
		m.log.Debug("Connection was closed before its first byte", zap.Stringer("from", c.RemoteAddr()))
	case errors.Is(err, errAbandoned): // a far server dials several times at once, and keeps the first connection
		m.log.Debug("Connection was closed during the TLS handshake", zap.Stringer("from", c.RemoteAddr()))
	default:
		m.noteRefused(c.RemoteAddr(), err)
		m.logRefused(c.RemoteAddr(), err)
	}
}

// identify returns the listener for a connection, or an error if the connection is not permitted. The listener is nil for a
// connection that has negotiated tlsx.LinkProtocol.
func (m *Mux) identify(ctx context.Context, c net.Conn) (net.Conn, *listener, error) {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	first, err := readByte(c)
	if first == mtu.FirstByte {
		mtu.Answer(c)
	}
	if first == mtu.FirstByte || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, nil, errSilent
	}
	if err != nil {
		return nil, nil, fmt.Errorf("could not read the first byte of the connection to the server port: %w", err)
	}
	if first == keyed.FirstByte {
		if first, err = m.acceptKey(ctx, c); err != nil {
			return nil, nil, err
		}
	}
	var state *tls.ConnectionState
	if first == firstTLS {
		t, err := m.handshake(ctx, c)
		if err != nil {
			if silent := net.Error(nil); !errors.As(err, &silent) || !silent.Timeout() {
				tlsx.Drain(c) // so that the refused agent receives the reason and can log it
			}
			return nil, nil, err
		}
		cs := t.ConnectionState()
		if cs.NegotiatedProtocol == tlsx.EnrollProtocol {
			return nil, nil, m.enroll(ctx, t)
		}
		if cs.NegotiatedProtocol == tlsx.ExchangeProtocol {
			return nil, nil, cmp.Or(m.deps.Exchange(ctx, t), errEnrolled)
		}
		if cs.NegotiatedProtocol == tlsx.LinkProtocol {
			return t, nil, nil
		}
		c, state = t, &cs
		if first, err = readByte(c); err != nil {
			return nil, nil, fmt.Errorf("could not read the first byte of the TLS connection to the server port: %w", err)
		}
	}
	if err := keyed.ConnOf(c).Admit(ctx, useOf(first)); err != nil {
		return nil, nil, err
	}
	plain := state == nil && m.deps.TLS.VerifyIncoming()
	if first == firstHandshake {
		if first, err = m.acceptHandshake(c, plain); err != nil {
			return nil, nil, err
		}
	}
	switch {
	case first == firstRaft:
		return c, m.raft.listener, m.acceptRaft(c, state, plain)
	case m.listenerFor(first) == nil:
		return nil, nil,
			fault.Newf(fault.Invalid, "unknown protocol (first byte 0x%02x): only agents may connect to the server port", first)
	case plain:
		return nil, nil, fault.Newf(fault.Denied,
			"the connection does not use TLS, which verify_incoming requires: set verify_outgoing on that agent")
	}
	return c, m.listenerFor(first), nil
}

func (m *Mux) handshake(ctx context.Context, c net.Conn) (*tls.Conn, error) {
	if !m.deps.TLS.Incoming() {
		return nil, reach.Mark(reach.TLS, "its own connections use TLS, but the dialing server has no certificate",
			fault.Newf(fault.Invalid, "the connection uses TLS, but this server has no certificate (tls.internal_rpc.cert_file)"))
	}
	release, err := m.takeHandshakeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	t := tls.Server(&prefixConn{Conn: c, prefix: []byte{firstTLS}}, m.deps.TLS.Server())
	switch err := t.HandshakeContext(ctx); {
	case errors.Is(err, io.EOF): // a peer that refuses the handshake sends an alert instead
		return nil, errAbandoned
	case err != nil:
		return nil, fmt.Errorf("the TLS handshake with an agent failed: %w", handshakeError(err))
	}
	return t, nil
}

// takeHandshakeTurn waits until a TLS handshake may begin.
func (m *Mux) takeHandshakeTurn(ctx context.Context) (release func(), err error) {
	select {
	case m.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "too many TLS handshakes at once on the server port; the agent tries again")
	}
	m.crowd.Pass(ctx)
	return func() { <-m.slots }, nil
}

// acceptRaft validates a raft stream and answers the dialer. It reads the hello even if the stream
// will be refused anyway: closing with unread data would reset the connection, and the dialer
// would lose the answer.
func (m *Mux) acceptRaft(c net.Conn, state *tls.ConnectionState, plain bool) error {
	h, reason, err := readHello(c)
	if err != nil {
		return fmt.Errorf("could not read the first message of a raft connection: %w", err)
	}
	a := answer{reason: reason}
	cluster := m.deps.ClusterID()
	switch {
	case plain:
		a.reason, err = NeedsTLS,
			fault.Newf(fault.Denied, "the connection does not use TLS, which verify_incoming requires: set verify_outgoing on that agent")
	case state != nil:
		if err = m.deps.TLS.RequireServer(*state); err != nil {
			a = answer{reason: NotAServer, id: m.deps.TLS.ServerName("")}
			err = fmt.Errorf("the certificate is not that of a server of this datacenter, which raft requires: %w", err)
		}
	}
	switch {
	case err != nil:
	case reason != Accepted:
		err = fault.Newf(fault.Invalid, "the first message of a raft connection is invalid: only servers may open one")
	case h.Cluster != "" && cluster != "" && h.Cluster != cluster:
		a = answer{reason: OtherCluster, id: cluster}
		err = fault.Newf(fault.Conflict,
			"refused a raft stream from cluster %q; this is cluster %s: see \"Two clusters in one pool\" in docs/guides/clones.md",
			h.Cluster, cluster)
	case h.To != m.deps.NodeID:
		a = answer{reason: OtherNode, id: m.deps.NodeID}
		err = fault.Newf(fault.Unavailable,
			"refused a raft stream for node %q; this is node %s, which has taken over that server's former address", h.To, m.deps.NodeID)
	case m.raft.isClosed():
		a.reason, err = Closing,
			fault.Newf(fault.Unavailable, "this server is shutting down and accepts no connections; use another server")
	}
	if _, werr := c.Write(a.append(nil)); err == nil {
		err = werr
	}
	return err
}

func (m *Mux) track(c net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.pending[c] = struct{}{}
	return true
}

func (m *Mux) untrack(c net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pending, c)
}

func readByte(c net.Conn) (byte, error) {
	var b [1]byte
	_, err := io.ReadFull(c, b[:])
	return b[0], err
}

// prefixConn is a net.Conn that replays already consumed bytes before reading any further.
type prefixConn struct {
	net.Conn
	prefix []byte
}

func (r *prefixConn) NetConn() net.Conn { return r.Conn }

func (r *prefixConn) Read(p []byte) (int, error) {
	if len(r.prefix) > 0 && len(p) > 0 {
		n := copy(p, r.prefix)
		r.prefix = r.prefix[n:]
		return n, nil
	}
	return r.Conn.Read(p)
}

type counts struct{ accepted, limited, refused, handed, raft atomic.Uint64 }

// Stats holds cumulative counts of incoming connections.
type Stats struct {
	Accepted uint64 // admitted by the connection limits
	Limited  uint64 // closed because of a limit
	Refused  uint64 // accepted, then closed after a failed or timed-out handshake
	Handed   uint64 // delivered to any listener
	Raft     uint64 // delivered to raft
}

func (m *Mux) Stats() Stats {
	return Stats{m.stats.accepted.Load(), m.stats.limited.Load(), m.stats.refused.Load(), m.stats.handed.Load(), m.stats.raft.Load()}
}
