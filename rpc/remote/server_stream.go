package remote

import (
	"io"
	"sync"

	"google.golang.org/grpc"
)

// serverStream is the server's side of a stream. A blocked gRPC receive can be interrupted only
// by returning from the handler, so receives run in a separate goroutine to let Close unblock Recv.
type serverStream struct {
	grpc.ServerStream
	wg       *sync.WaitGroup // the Server's WaitGroup
	requests chan any        // carries the destination for the next decoded message
	received chan error
	start    sync.Once
	end      sync.Once
	closed   chan struct{}
}

// Send sends v to the client. It returns io.EOF after Close.
func (s *serverStream) Send(v any) error {
	select {
	case <-s.closed:
		return io.EOF
	default:
		return send(s.ServerStream, v)
	}
}

// Recv waits for the next message, or for Close.
func (s *serverStream) Recv(into any) error {
	s.start.Do(func() { s.wg.Go(s.receive) })
	select {
	case s.requests <- into:
	case <-s.closed:
		return io.EOF
	}
	select {
	case err := <-s.received:
		return err
	case <-s.closed:
		return io.EOF
	}
}

func (s *serverStream) receive() {
	for {
		select {
		case into := <-s.requests:
			err := receive(s.ServerStream, &incomingMessage{body: into})
			select {
			case s.received <- err:
			case <-s.closed:
				return
			}
		case <-s.closed:
			return
		}
	}
}

// Close unblocks Recv. The stream ends when its handler returns.
func (s *serverStream) Close() error {
	s.end.Do(func() { close(s.closed) })
	return nil
}
