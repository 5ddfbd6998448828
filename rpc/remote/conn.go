package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/version"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"consul.internal/rpc/pace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// Conn is a client for a single server. It connects on the first call and reconnects on the next
// call after a failure. It implements rpc.Caller and rpc.Streamer.
type Conn struct {
	cfg     ConnConfig
	sender  *pacedSender // used while the connection is paced
	options []grpc.DialOption
	stop    context.CancelFunc
	life    context.Context // context for pings; canceled when the Conn is closed
	wg      sync.WaitGroup  // tracks running liveness checks and the closing of replaced channels

	paced     atomic.Pointer[pace.Conn] // the last connection, if it was paced
	lastPiece atomic.Pointer[time.Time] // when a piece of a large message was last sent or received

	mu      sync.Mutex
	channel *grpc.ClientConn
	current *monitoredConn // nil before the first connection
	dialed  time.Time      // when the last attempt to connect began
	calls   int            // number of open calls and streams
	used    time.Time      // when the last call or stream ended
	timer   *time.Timer    // schedules the next liveness check; nil if none is pending
	missed  int            // number of intervals without received data
	fresh   bool           // a call has begun since the last liveness check
	proven  time.Time      // when a liveness check last saw incoming data; reset by each new call except pings
	retired bool
	closed  bool

	overflow *Conn // takes the calls for which this connection has no stream; see reserve
}

var _ interface {
	rpc.Caller
	rpc.Streamer
} = (*Conn)(nil)

// NewConn returns a Conn for cfg.Addr without connecting.
func NewConn(cfg ConnConfig) (*Conn, error) {
	if cfg.Addr == "" || cfg.Dial == nil {
		return nil, errors.New("bug: rpc/remote: a Conn needs an address and a dialer")
	}
	encoding, err := newCodec()
	if err != nil {
		return nil, fmt.Errorf("rpc/remote: %w", err)
	}
	pauses := backoff.Config{BaseDelay: backoffBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: backoffMax}
	connect := connectTimeout
	if cfg.Trip != nil {
		pauses.MaxDelay, connect = backoffWAN, connectWAN
	}
	cfg.Memory = cfg.Memory.OrDefault()
	c := &Conn{cfg: cfg, sender: newPacedSender(encoding)}
	c.life, c.stop = context.WithCancel(context.Background())
	c.options = []grpc.DialOption{
		grpc.WithContextDialer(c.dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // Dial adds TLS
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(idleTimeout),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithReadBufferSize(ioBuffer),
		grpc.WithWriteBufferSize(ioBuffer),
		grpc.WithMaxHeaderListSize(maxTrailer),
		grpc.WithUserAgent("consul/" + version.Version),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: connect}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(encoding),
			grpc.MaxCallRecvMsgSize(codec.MaxMessage), grpc.MaxCallSendMsgSize(codec.MaxMessage)),
	}
	if c.channel, err = c.newChannel(); err != nil {
		c.stop()
		return nil, fmt.Errorf("rpc/remote: server %s: %w", cfg.Addr, err)
	}
	return c, nil
}

// newChannel returns a gRPC channel that connects on its first call.
func (c *Conn) newChannel() (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+c.cfg.Addr, c.options...)
}

// dropUnused replaces the channel by an idle one if no call has used it for redialTime, and reports
// whether it did. gRPC has no other way to stop a channel from redialing.
func (c *Conn) dropUnused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.calls > 0 || time.Since(c.used) < redialTime {
		return false
	}
	idle, err := c.newChannel()
	if err != nil { // NewConn has accepted the same arguments
		return false
	}
	old := c.channel
	c.channel = idle
	c.wg.Go(func() { _ = old.Close() }) // close asynchronously, because this code runs in the old channel's dialer
	return true
}

func (c *Conn) Addr() string { return c.cfg.Addr }

// Call implements rpc.Caller. It never retries after a failure, but repeats a read whose reply has lacked memory.
func (c *Conn) Call(ctx context.Context, method string, in, out any) error {
	r := &receiver{replies: c.cfg.Memory, method: method, out: out, outlet: rpc.OutletFor(ctx, out), isRead: rpc.ReadOf(in) != nil}
	return r.receive(ctx, in, func(in any, has room) error {
		limit := maxCalls
		if r.isRead && rpc.ReadOf(in).MinIndex > 0 {
			limit = maxBlocking
		}
		on, channel, err := c.reserve(limit)
		if err != nil {
			return err
		}
		defer on.end()
		return on.attempt(ctx, channel, method, has, in, &incomingMessage{body: out, from: on, call: ctx, read: r.isRead, receiver: r})
	})
}

// attempt sends a request once.
func (c *Conn) attempt(ctx context.Context, channel *grpc.ClientConn, method string, has room, in any, rep *incomingMessage) error {
	req := &outgoingMessage{body: in}
	err := c.awaitConnection(ctx, channel)
	began := time.Now()
	if err == nil {
		err = c.invoke(outgoing(ctx), channel, pathPrefix+method, has, req, rep)
	}
	if err == nil && rep.err == nil {
		if method == pingMethod {
			c.cfg.Trip.Observe(time.Since(began))
		}
		return nil
	}
	cpu.Pace(ctx) // all calls fail at once when their server is lost
	return explainUnknown(method, c.explain(ctx, err, req, rep))
}

// explain converts the error from a call into one with the appropriate fault kind.
func (c *Conn) explain(ctx context.Context, err error, req *outgoingMessage, rep *incomingMessage) error {
	switch {
	case req.err != nil:
		return fault.Newf(fault.Invalid, "could not encode a request to server %s: %w", c.cfg.Addr, req.err)
	case errors.Is(rep.err, errOutgrown), fault.Of(rep.err) != "", rep.err != nil && rep.receiver != nil && rep.receiver.passed:
		return rep.err
	case rep.err != nil:
		return fmt.Errorf("reply of server %s cannot be decoded: %w", c.cfg.Addr, rep.err)
	}
	if said := fromWire(err, rep.trailer); said != nil {
		noteDropped(rep.trailer, rep.body)
		return said
	}
	if st := status.Convert(err); st.Code() == codes.ResourceExhausted && ctx.Err() == nil {
		return c.cfg.Memory.Refuse("the request or its reply is too large for a call between agents; divide it: %s", st.Message())
	}
	return newLostError(ctx, c.cfg.Addr, req.sent, err)
}

// Stream opens a stream. It implements rpc.Streamer.
func (c *Conn) Stream(ctx context.Context, name string) (rpc.Stream, error) {
	c, channel, err := c.reserve(maxCalls)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var s grpc.ClientStream
	err = c.awaitConnection(ctx, channel)
	if err == nil {
		s, err = channel.NewStream(outgoing(ctx), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, pathPrefix+name)
	}
	if err != nil {
		err = newLostError(ctx, c.cfg.Addr, false, err)
		cancel()
		c.end()
		return nil, err
	}
	// Calling s.Context turns off gRPC's transparent retry, which would hold the stream's lock while it dials. The caller chooses
	// another server instead.
	s.Context()
	return &clientStream{conn: c, stream: s, ctx: ctx, cancel: cancel, end: sync.OnceFunc(c.end)}, nil
}

// Ping checks that the server answers.
func (c *Conn) Ping(ctx context.Context) error {
	channel := c.begin(false)
	defer c.end()
	return c.attempt(ctx, channel, pingMethod, roomSmall, &rpc.Empty{}, &incomingMessage{body: new(rpc.Empty), from: c, call: ctx})
}

// Retire closes each connection of the Conn as soon as it has no open calls.
func (c *Conn) Retire() {
	c.each(func(c *Conn) {
		c.mu.Lock()
		c.retired = true
		idle := c.calls == 0
		c.mu.Unlock()
		if idle {
			c.abort()
		}
	})
}

// Close ends all calls and streams, and waits for liveness checks. Later calls fail as
// Unavailable.
func (c *Conn) Close() error {
	c.Abort()
	c.each(func(c *Conn) { c.wg.Wait() })
	return nil
}

// Abort ends all calls and streams without waiting.
func (c *Conn) Abort() { c.each((*Conn).abort) }

// abort is like Abort for one connection.
func (c *Conn) abort() {
	c.mu.Lock()
	already, channel := c.closed, c.channel
	c.closed = true
	if c.timer != nil && c.timer.Stop() {
		c.wg.Done()
	}
	c.mu.Unlock()
	if already {
		return
	}
	c.stop()
	_ = channel.Close() // fails only if it is closed already
}

// Closed reports whether the Conn is closed, by Close or after Retire.
func (c *Conn) Closed() bool {
	closed := true
	c.each(func(c *Conn) {
		c.mu.Lock()
		defer c.mu.Unlock()
		closed = closed && c.closed
	})
	return closed
}
