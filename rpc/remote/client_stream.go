package remote

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"consul.internal/internal/fault"
)

// clientStream is the client's side of a stream.
type clientStream struct {
	conn   *Conn
	stream grpc.ClientStream
	ctx    context.Context
	cancel context.CancelFunc
	end    func()
}

func (s *clientStream) Send(v any) error {
	req := &outgoingMessage{body: v}
	err := s.conn.send(s.stream, req)
	switch {
	case err == nil:
		return nil
	case req.err != nil:
		return fault.Newf(fault.Invalid, "could not encode a request to a server: %w", req.err)
	case errors.Is(err, io.EOF): // Recv returns the reason
		return fault.Newf(fault.Unavailable, "the message was not sent, because the stream to the server has ended")
	default:
		return s.explain(err, &incomingMessage{})
	}
}

func (s *clientStream) Recv(into any) error {
	rep := &incomingMessage{body: into, from: s.conn}
	err := receiveWhole(s.stream, rep)
	if err == nil && rep.err == nil {
		return nil
	}
	if !errors.Is(err, io.EOF) {
		if rep.err == nil { // the stream has ended, so its trailer may be read
			rep.trailer = s.stream.Trailer()
		}
		err = s.explain(err, rep)
	}
	_ = s.Close() // never fails
	return err
}

// explain attaches a fault kind to err. A broken stream is always Unavailable, never Unknown,
// because stream messages do not modify state.
func (s *clientStream) explain(err error, rep *incomingMessage) error {
	err = s.conn.explain(s.ctx, err, &outgoingMessage{sent: true}, rep)
	if l, ok := errors.AsType[*LostError](err); ok {
		return fault.With(fault.Unavailable, l)
	}
	return err
}

func (s *clientStream) Close() error {
	s.cancel()
	s.end()
	return nil
}
