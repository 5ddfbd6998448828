package remote

import (
	"context"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"consul.internal/internal/cpu"
	"consul.internal/rpc/codec"
)

// grpcCodec adapts codec.Codec to gRPC's encoding.CodecV2.
type grpcCodec struct{ *codec.Codec }

func newCodec() (grpcCodec, error) {
	c, err := codec.New()
	return grpcCodec{c}, err
}

// Name returns the subtype in application/grpc+cbor.
func (grpcCodec) Name() string { return "cbor" }

// outgoingMessage is a request or a reply to send. It records whether it was sent, or why it could not be
// encoded.
type outgoingMessage struct {
	body    any
	encoded []byte // set if body has been encoded already
	sent    bool
	size    int // set together with sent
	err     error
}

// incomingMessage is a request or a reply to receive. It records any decoding error, which gRPC would otherwise replace
// with its own.
type incomingMessage struct {
	body    any
	err     error
	trailer metadata.MD // set when the call has ended

	// call is the context of the call that this message answers, or nil.
	call context.Context
	read bool // the call is a read, so its reply may wait for a turn

	notice  func(grace time.Duration) // takes the notices before the reply; nil if the call expects none
	arrived bool                      // a message other than a notice has arrived
}

func (c grpcCodec) Marshal(v any) (mem.BufferSlice, error) {
	msg, ok := v.(*outgoingMessage)
	if ok && msg.encoded != nil {
		return mem.BufferSlice{mem.SliceBuffer(msg.encoded)}, nil
	}
	if ok {
		v = msg.body
	}
	b, err := c.Encode(v)
	if ok {
		msg.sent, msg.size, msg.err = err == nil, len(b), err
	}
	if err != nil {
		return nil, err
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (c grpcCodec) Unmarshal(data mem.BufferSlice, v any) error {
	r, ok := v.(*incomingMessage)
	if !ok {
		return c.decode(data, v)
	}
	if r.notice != nil && data.Len() == noticeSize {
		if grace, ok := parseNotice(data.Materialize()); ok {
			r.notice(grace)
			return nil
		}
	}
	r.arrived = true
	if r.call != nil { // one read of the connection can bring the replies to hundreds of calls
		cpu.Pace(r.call)
	}
	if !r.read {
		r.err = c.decode(data, r.body)
		return nil
	}
	return cpu.Run(r.call, data.Len()*cpu.Decoding, func() { r.err = c.decode(data, r.body) })
}

func (c grpcCodec) decode(data mem.BufferSlice, v any) error {
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	return c.Decode(buf.ReadOnlyData(), v)
}
