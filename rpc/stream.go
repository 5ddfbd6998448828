package rpc

import "context"

// StreamMethod is a streaming operation: the caller sends Req values and receives Event values
// until either side ends the stream.
type StreamMethod[Req, Event any] struct {
	Name string // "Noun.Verb", unique among streams and methods
}

// Stream is one side of a running stream. One goroutine may send while another receives.
type Stream interface {
	// Send sends v, blocking if the other side is not keeping up. Ownership of v passes to the
	// receiver, so the caller must not reuse it.
	Send(v any) error
	// Recv waits for the next value. It returns io.EOF if the stream ended without an error.
	Recv(into any) error
	// Close ends the stream. Blocked calls of Send and Recv return.
	Close() error
}

// Streamer opens streams to the local or a remote server. A stream is closed when ctx is done.
type Streamer interface {
	Stream(ctx context.Context, name string) (Stream, error)
}

type datacenterKey struct{}

// ToDatacenter returns a context that directs new streams to datacenter. Unlike a call, a stream
// has no request in which to specify its datacenter.
func ToDatacenter(ctx context.Context, datacenter string) context.Context {
	return context.WithValue(ctx, datacenterKey{}, datacenter)
}

// DatacenterFrom returns the datacenter set by ToDatacenter; "" means the receiver's local datacenter.
func DatacenterFrom(ctx context.Context) string {
	dc, _ := ctx.Value(datacenterKey{}).(string)
	return dc
}

// TypedStream is a type-safe Stream wrapper that sends Out values and receives In values.
type TypedStream[Out, In any] struct{ c Stream }

// OpenStream opens a stream for m through s and returns the client's side.
func OpenStream[Req, Event any](ctx context.Context, s Streamer, m StreamMethod[Req, Event]) (*TypedStream[Req, Event], error) {
	c, err := s.Stream(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	return &TypedStream[Req, Event]{c}, nil
}

// AcceptStream wraps c as the server's side of a typed stream.
func AcceptStream[Req, Event any](_ StreamMethod[Req, Event], c Stream) *TypedStream[Event, Req] {
	return &TypedStream[Event, Req]{c}
}

// Send sends v, which the caller must not reuse. See Stream.Send.
func (t *TypedStream[Out, In]) Send(v *Out) error { return t.c.Send(v) }

// Recv waits for the next value. It returns io.EOF if the stream ended without an error.
func (t *TypedStream[Out, In]) Recv() (*In, error) {
	v := new(In)
	if err := t.c.Recv(v); err != nil {
		return nil, err
	}
	return v, nil
}

func (t *TypedStream[Out, In]) Close() error { return t.c.Close() }
