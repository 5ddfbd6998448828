package remote

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"consul.internal/internal/cpu"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

// grpcCodec adapts codec.Codec to gRPC's encoding.CodecV2.
type grpcCodec struct {
	*codec.Codec
	recent *recentLists
}

func newCodec() (grpcCodec, error) {
	c, err := codec.New()
	return grpcCodec{c, new(recentLists)}, err
}

// Name returns the subtype in application/grpc+cbor.
func (grpcCodec) Name() string { return "cbor" }

// outgoingMessage is a request or a reply to send. It records whether it was sent, or why it could not be
// encoded.
type outgoingMessage struct {
	body    any
	encoded []byte // set if body has been encoded already
	sent    bool
	err     error
	written signalingPool // optional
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

	notice     func(grace time.Duration) // takes the notices before the reply; nil if the call expects none
	pieces     [][]byte                  // what has arrived of a large message, until that is whole
	joined     int                       // the bytes of all pieces
	from       *Conn                     // is told of each piece; nil at a server
	incomplete bool                      // see receiveWhole

	receiver *receiver // bounds the memory of a call's reply; nil for other messages
	isHead   bool      // the parts of a list follow
	isPart   bool      // the message continues the list of the receiver's reply
}

// encode sets msg.encoded, unless that has been done.
func (c grpcCodec) encode(msg *outgoingMessage) error {
	if msg.encoded == nil {
		msg.encoded, msg.err = c.Encode(msg.body)
	}
	return msg.err
}

func (c grpcCodec) Marshal(v any) (mem.BufferSlice, error) {
	msg, ok := v.(*outgoingMessage)
	if !ok {
		msg = &outgoingMessage{body: v}
	}
	if err := c.encode(msg); err != nil {
		return nil, err
	}
	msg.sent = true
	if msg.written != nil {
		return mem.BufferSlice{mem.NewBuffer(&msg.encoded, msg.written)}, nil
	}
	return mem.BufferSlice{mem.SliceBuffer(msg.encoded)}, nil
}

func (c grpcCodec) Unmarshal(data mem.BufferSlice, v any) error {
	r, ok := v.(*incomingMessage)
	if !ok {
		return c.decode(data, &incomingMessage{body: v})
	}
	if r.notice != nil && data.Len() == noticeSize {
		if grace, ok := parseNotice(data.Materialize()); ok {
			r.notice(grace)
			return nil
		}
	}
	if r.incomplete {
		if data, ok = r.join(data); !ok {
			return nil
		}
		r.incomplete = false
	}
	if r.call != nil { // one read of the connection can bring the replies to hundreds of calls
		cpu.Pace(r.call)
	}
	if !r.read {
		r.err = c.decode(data, r)
		return nil
	}
	return cpu.Run(r.call, data.Len()*cpu.Decoding, func() { r.err = c.decode(data, r) })
}

// decode replaces the body of a message. A repeated call may find the reply of an earlier attempt there, whose connection broke
// before the call ended. The decoder would keep the fields that the new reply omits.
func (c grpcCodec) decode(data mem.BufferSlice, into *incomingMessage) error {
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	encoded, r := buf.ReadOnlyData(), into.receiver
	if into.isPart {
		return r.decode(into.call, c, encoded, r.out, true)
	}
	reflect.ValueOf(into.body).Elem().SetZero()
	if r == nil {
		return c.Decode(encoded, into.body)
	}
	if _, isList := into.body.(rpc.Listing); isList {
		encoded, into.isHead = bytes.CutPrefix(encoded, []byte{headMark})
	}
	return r.decode(into.call, c, encoded, into.body, false)
}

// errEncoding explains an error of the encoder, and returns nil for nil.
func errEncoding(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("reply cannot be encoded: %w", err)
}
