package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"sync"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/rpc/pace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// A call must not time out because its server is busy, because it is forwarded to a far server, or because it is large. Its caller
// would start again, and shun a healthy server. But gRPC's deadline cannot be moved. So gRPC gets only the latest time of a
// deadline.Context, and a header carries the present one. The server builds the same context from both. Whenever that is prolonged,
// the server sends a notice ahead of its reply, and the caller prolongs its own. The news thus reaches the client agent through
// every relay.
//
// A call that is extended in this way ends with its connection, which checkLiveness closes when the server falls silent.
const (
	// timeoutHeader carries the time until the present deadline, in microseconds.
	timeoutHeader = "consul-timeout"
	// noticeMark begins a notice, and is followed by the grace in nanoseconds. No CBOR value begins with this byte.
	noticeMark = 0xff
	noticeSize = 1 + 8
	// large is the size from which a request or reply extends its call. Less takes under a quarter of a second on a narrow path.
	large = 2 * pace.Piece
)

// invoke is like ClientConn.Invoke, but moves the deadline of ctx as the server says.
func (c *Conn) invoke(ctx context.Context, channel *grpc.ClientConn, path string, has room, req *outgoingMessage, rep *incomingMessage) error {
	ctx = metadata.AppendToOutgoingContext(ctx, classHeader, cpu.ClassOf(ctx).String(), roomHeader, string(has))
	at, latest, _ := deadline.Of(ctx)
	movable := at.Before(latest)
	if !movable && c.cfg.Trip == nil && has == roomSmall { // the reply is one message
		return channel.Invoke(ctx, path, req, rep, grpc.Trailer(&rep.trailer))
	}
	if err := c.sender.codec.encode(req); err != nil {
		return err
	}
	wire, cancel := context.WithCancel(ctx) // ends a reply that is not read to its end
	defer cancel()
	if movable {
		slack := c.slack()
		timeout := max(time.Until(at)-slack, time.Until(at)/4) // the slack is for the path, but dialing may have used some of it
		wire = metadata.AppendToOutgoingContext(wire, timeoutHeader, strconv.FormatInt(timeout.Microseconds(), 10))
		rep.notice = func(grace time.Duration) { deadline.Prolong(ctx, slack+min(grace, deadline.Unlimited)) }
	}
	kind := &grpc.StreamDesc{ServerStreams: true, ClientStreams: needsPieces(req.encoded)}
	s, err := channel.NewStream(wire, kind, path, grpc.Trailer(&rep.trailer))
	if err != nil {
		return err
	}
	if movable && c.sender.takesLong(req.encoded) {
		deadline.Extend(ctx)
	}
	if err := c.send(s, req); err != nil && !errors.Is(err, io.EOF) { // after io.EOF, RecvMsg returns the reason
		return err
	}
	_ = s.CloseSend() // never fails
	if err := receiveWhole(s, rep); err != nil || rep.err != nil {
		return err
	}
	if rep.isHead && has == roomSmall {
		rep.err = errors.New("it is a list in parts, for which this agent has not asked")
		return nil
	}
	if rep.isHead {
		deadline.Extend(ctx)
		return rep.receiver.receiveParts(s, rep)
	}
	for err == nil { // gRPC releases the stream when its trailer has been read
		err = s.RecvMsg(&incomingMessage{body: new(struct{})})
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// parseNotice returns the grace in a notice. ok is false for any other message.
func parseNotice(message []byte) (grace time.Duration, ok bool) {
	if len(message) != noticeSize || message[0] != noticeMark {
		return 0, false
	}
	return time.Duration(binary.BigEndian.Uint64(message[1:])), true
}

// notifier sends the notices of an incoming call. Any goroutine of the handler may prolong the call, also after the handler has
// returned.
type notifier struct {
	mu     sync.Mutex
	stream grpc.ServerStream // nil once the reply begins
}

func (n *notifier) send(grace time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stream != nil {
		notice := binary.BigEndian.AppendUint64([]byte{noticeMark}, uint64(grace))
		_ = n.stream.SendMsg(&outgoingMessage{encoded: notice}) // fails only if the call has ended
	}
}

// withCallDeadline returns a context with the deadlines of an incoming call. The caller calls hush before it sends the reply, and
// cancel afterwards.
func withCallDeadline(ctx context.Context, ss grpc.ServerStream) (_ context.Context, hush, cancel func()) {
	values := metadata.ValueFromIncomingContext(ctx, timeoutHeader)
	latest, ok := ctx.Deadline()
	if len(values) == 0 || !ok {
		return ctx, func() {}, func() {}
	}
	micros, err := strconv.ParseInt(values[0], 10, 40) // larger values would overflow a Duration
	if err != nil {
		return ctx, func() {}, func() {}
	}
	n := &notifier{stream: ss}
	bounded := deadline.With(ctx, time.Now().Add(time.Duration(micros)*time.Microsecond), latest)
	bounded.OnProlong = n.send
	return bounded, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.stream = nil
	}, bounded.Cancel
}
