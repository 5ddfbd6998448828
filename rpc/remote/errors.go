package remote

import (
	"context"
	"errors"
	"fmt"

	"consul.internal/internal/fault"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// codeBase is the gRPC status code for a handler error that has no fault kind; the codes for the
// kinds follow it. They lie above gRPC's own codes, so a handler error is never mistaken for a
// transport error.
const codeBase = 1000

// kinds returns the fault kinds, indexed by status code minus codeBase. The order is part of the
// protocol, so new kinds must be appended.
func kinds() []fault.Kind {
	return []fault.Kind{
		"", fault.Invalid, fault.Denied, fault.NotFound, fault.Conflict, fault.NotLeader, fault.NoLeader,
		fault.NoRoute, fault.Unavailable, fault.RateLimited, fault.Unknown, fault.Overloaded,
	}
}

// reasonKey is the gRPC trailer that carries the fault.Reason of a handler's error.
const reasonKey = "fault-reason"

// toWire returns a handler's error as a gRPC status, and puts its reason into the trailer of ss.
func toWire(ss grpc.ServerStream, err error) error {
	if reason := fault.ReasonOf(err); reason != "" {
		ss.SetTrailer(metadata.Pairs(reasonKey, string(reason)))
	}
	code := codes.Code(codeBase)
	kind := fault.Of(err)
	for i, k := range kinds() {
		if k == kind {
			code = codes.Code(codeBase + i)
		}
	}
	text := err.Error()
	if len(text) > maxText {
		text = text[:maxText]
	}
	return status.Error(code, text)
}

// fromWire is the inverse of toWire. It returns nil if err did not come from a handler.
func fromWire(err error, trailer metadata.MD) error {
	st := status.Convert(err)
	i := int(st.Code()) - codeBase
	if i < 0 {
		return nil
	}
	kind := fault.Unknown // for a kind added by a newer release
	if known := kinds(); i < len(known) {
		kind = known[i]
	}
	var reason fault.Reason
	if values := trailer.Get(reasonKey); len(values) > 0 {
		reason = fault.Reason(values[0])
	}
	return fault.FromPeer(kind, reason, st.Message())
}

// LostError reports that a call got no response: the server was unreachable, the connection
// broke, or the deadline passed. Its kind is Unavailable if the call was definitely not executed,
// and Unknown if it may have been.
type LostError struct {
	Addr string
	Sent bool // the request was sent
	Err  error
}

func (e *LostError) Error() string {
	if e.Sent {
		return fmt.Sprintf("server %s did not answer: %v", e.Addr, e.Err)
	}
	return fmt.Sprintf("server %s cannot be reached: %v", e.Addr, e.Err)
}

func (e *LostError) Unwrap() error { return e.Err }

// Lost reports whether err is a LostError.
func Lost(err error) bool {
	_, ok := errors.AsType[*LostError](err)
	return ok
}

// newLostError wraps err in a LostError whose fault kind depends on whether the request was sent.
func newLostError(ctx context.Context, addr string, sent bool, err error) error {
	kind := fault.Unavailable
	if sent {
		kind = fault.Unknown
	}
	cause := errors.New(status.Convert(err).Message())
	if ctx.Err() != nil {
		cause = context.Cause(ctx)
	}
	return fault.With(kind, &LostError{Addr: addr, Sent: sent, Err: cause})
}

// explainUnknown rewords the error for an unsupported method, and returns other errors unchanged. The original text says "this
// server", which users would mistake for the agent that they called, although that agent may be up to date.
func explainUnknown(method string, err error) error {
	if !errors.Is(err, fault.UnknownOperation) {
		return err
	}
	return fault.Newf(fault.NotFound,
		"the leader or another server runs an older release, which does not know the operation %q: upgrade all servers first", method)
}
