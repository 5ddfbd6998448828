package remote

import (
	"context"
	"strconv"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/rpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// A call that waits for a turn at its server must not time out, because its caller would start again and shun a healthy server. But
// gRPC's deadline cannot be moved. So gRPC gets only the latest time of a cpu.Deadline, and a header carries the earlier one. The
// server builds the same cpu.Deadline from both. When that is extended, the server sends its reply's headers ahead, and the caller
// extends its own. A server that has forwarded the call passes the news on in the same way.
const (
	// classHeader carries the call's cpu.Class.
	classHeader = "consul-class"
	// timeoutHeader carries the time until the earlier deadline, in microseconds.
	timeoutHeader = "consul-timeout"
	// queuedHeader is the reply's header that says that the call waits for a turn.
	queuedHeader = "consul-queued"
)

// untilLatest shows gRPC the latest time of a cpu.Deadline as the deadline. The context still ends at the earlier one.
type untilLatest struct {
	context.Context
	latest time.Time
}

func (u untilLatest) Deadline() (time.Time, bool) { return u.latest, true }

// invoke is like ClientConn.Invoke, but extends the deadline of ctx if the server says that the call waits for a turn.
func (c *Conn) invoke(ctx context.Context, channel *grpc.ClientConn, path string, req *outgoingMessage, rep *incomingMessage) error {
	ctx = metadata.AppendToOutgoingContext(ctx, classHeader, cpu.ClassOf(ctx).String())
	at, latest, _ := cpu.Deadlines(ctx)
	if !at.Before(latest) || c.cfg.Extends == nil || !c.cfg.Extends() {
		return channel.Invoke(ctx, path, req, rep, grpc.Trailer(&rep.trailer))
	}
	timed := metadata.AppendToOutgoingContext(ctx, timeoutHeader, strconv.FormatInt(time.Until(at).Microseconds(), 10))
	s, err := channel.NewStream(untilLatest{timed, latest}, &grpc.StreamDesc{}, path, grpc.Trailer(&rep.trailer))
	if err != nil {
		return err
	}
	if err := s.SendMsg(req); err != nil {
		return err
	}
	if header, _ := s.Header(); len(header[queuedHeader]) > 0 { // RecvMsg returns the error
		cpu.Extend(ctx)
	}
	return s.RecvMsg(rep)
}

// callDeadline returns the cpu.Deadline of an incoming call, or nil if the caller has sent no earlier deadline.
func callDeadline(ctx context.Context, ss grpc.ServerStream) *cpu.Deadline {
	values := metadata.ValueFromIncomingContext(ctx, timeoutHeader)
	latest, ok := ctx.Deadline()
	if len(values) == 0 || !ok {
		return nil
	}
	micros, err := strconv.ParseInt(values[0], 10, 40) // larger values would overflow a Duration
	if err != nil {
		return nil
	}
	d := cpu.WithDeadline(ctx, time.Now().Add(time.Duration(micros)*time.Microsecond), latest)
	d.OnExtend = func() { _ = ss.SendHeader(metadata.Pairs(queuedHeader, "1")) } // fails only if the call has ended
	return d
}

// callClass returns the class of an incoming call.
func callClass(ctx context.Context, method string, in any) cpu.Class {
	if values := metadata.ValueFromIncomingContext(ctx, classHeader); len(values) > 0 {
		if class, ok := cpu.ParseClass(values[0]); ok {
			return class
		}
	}
	return classOfOldCall(method, in)
}

// classOfOldCall guesses the class of a call from release 0.7.0 or earlier, which sends none. It goes with that release.
func classOfOldCall(method string, in any) cpu.Class {
	switch method {
	case rpc.QueryExecute.Name, rpc.QueryExecuteRemote.Name, rpc.CatalogDatacenters.Name, rpc.CoordinateNodes.Name, rpc.ZoneFetch.Name:
		return cpu.Internal // DNS may wait for these
	case rpc.CatalogNode.Name, rpc.HealthNode.Name:
		return cpu.Internal // an agent reads its own node to synchronise it
	}
	if read := rpc.ReadOf(in); read != nil && read.DataID == "" { // replication sets DataID
		return cpu.Read
	}
	return cpu.Internal
}
