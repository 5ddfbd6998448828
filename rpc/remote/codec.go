package remote

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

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
	body any
	sent bool
	err  error
}

// incomingMessage is a request or a reply to receive. It records any decoding error, which gRPC would otherwise replace
// with its own.
type incomingMessage struct {
	body    any
	err     error
	trailer metadata.MD // set when the call has ended
}

func (c grpcCodec) Marshal(v any) (mem.BufferSlice, error) {
	msg, ok := v.(*outgoingMessage)
	if ok {
		v = msg.body
	}
	b, err := c.Encode(v)
	if ok {
		msg.sent, msg.err = err == nil, err
	}
	if err != nil {
		return nil, err
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (c grpcCodec) Unmarshal(data mem.BufferSlice, v any) error {
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	if r, ok := v.(*incomingMessage); ok {
		r.err = c.Decode(buf.ReadOnlyData(), r.body)
		return nil
	}
	return c.Decode(buf.ReadOnlyData(), v)
}
