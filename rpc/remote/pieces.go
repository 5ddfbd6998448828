package remote

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"consul.internal/rpc/codec"
	"consul.internal/rpc/pace"
)

// gRPC's writer alternates between one queued event and 16 KB of waiting data. On a narrow path, a large message would thus limit
// the other calls of its connection to about one a second. So on a paced connection, a large message travels as many small ones, and
// gRPC gets each piece only when it has written the previous one. Each piece begins with a byte that begins no CBOR value.
const (
	pieceMark     = 0xfd
	lastPieceMark = 0xfe
)

// piecesOf cuts a message into pieces of size bytes, and marks them.
func piecesOf(encoded []byte, size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for ; len(encoded) > size; encoded = encoded[size:] {
			if !yield(slices.Concat([]byte{pieceMark}, encoded[:size])) {
				return
			}
		}
		yield(slices.Concat([]byte{lastPieceMark}, encoded))
	}
}

// medium is the size from which a message waits for its turn. gRPC does not report the end of buffers up to 1 KB.
const medium = 2 << 10

// behindPieces is how long a small message may wait behind the pieces that are in flight on a narrow path.
const behindPieces = time.Second

// messageStream is what grpc.ClientStream and grpc.ServerStream have in common.
type messageStream interface {
	Context() context.Context
	SendMsg(any) error
	RecvMsg(any) error
}

// needsPieces reports whether an encoded message is large. One that is too large is left to gRPC, which refuses it.
func needsPieces(encoded []byte) bool {
	return len(encoded) >= large && len(encoded) <= codec.MaxMessage
}

// pacedSender sends the messages of one paced connection. Those of medium size or more take turns, so that however many of them wait,
// a small one waits for only one.
type pacedSender struct {
	codec grpcCodec
	turn  chan struct{}             // semaphore of capacity 1
	last  atomic.Pointer[time.Time] // when a message has last got the turn
}

func newPacedSender(c grpcCodec) *pacedSender {
	return &pacedSender{codec: c, turn: make(chan struct{}, 1)}
}

// takesLong reports whether a call must be extended for an encoded message. p is nil if the connection is not paced.
func (p *pacedSender) takesLong(encoded []byte) bool {
	return len(encoded) >= large || (p != nil && len(encoded) >= medium && p.isBusy())
}

// isBusy reports whether a message may have to wait for others. A free turn does not rule that out, because gRPC's buffer takes several.
func (p *pacedSender) isBusy() bool {
	last := p.last.Load()
	return len(p.turn) > 0 || (last != nil && time.Since(*last) < behindPieces)
}

// send sends msg, and calls progress for each piece.
func (p *pacedSender) send(s messageStream, msg *outgoingMessage, progress func()) error {
	if p.codec.encode(msg) != nil || len(msg.encoded) < medium {
		return s.SendMsg(msg)
	}
	if !needsPieces(msg.encoded) {
		return p.sendInTurn(s, msg)
	}
	msg.sent = true
	for piece := range piecesOf(msg.encoded, pace.Piece) {
		progress()
		if err := p.send(s, &outgoingMessage{encoded: piece}, nil); err != nil {
			return err
		}
	}
	return nil
}

// sendInTurn sends msg, and waits until gRPC has written it. A stream whose receiver does not read loses its turn after behindPieces.
func (p *pacedSender) sendInTurn(s messageStream, msg *outgoingMessage) error {
	ctx := s.Context() // this also ends a client's transparent retries, for which gRPC would keep the message
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return s.SendMsg(msg) // reports why the stream has ended
	}
	p.last.Store(new(time.Now()))
	release := sync.OnceFunc(func() { <-p.turn })
	defer release()
	defer time.AfterFunc(behindPieces, release).Stop()
	msg.written = make(signalingPool)
	if err := s.SendMsg(msg); err != nil {
		return err
	}
	select {
	case <-msg.written:
	case <-ctx.Done(): // the next use of s reports why
	}
	return nil
}

// signalingPool is the mem.BufferPool of a single buffer. It is closed when gRPC no longer needs that buffer.
type signalingPool chan struct{}

func (signalingPool) Get(length int) *[]byte { return new(make([]byte, length)) }
func (p signalingPool) Put(*[]byte)          { close(p) }

// receiveWhole reads the next message of s, with all its pieces and the notices before it.
func receiveWhole(s messageStream, into *incomingMessage) (err error) {
	for into.incomplete = true; into.incomplete && err == nil; {
		if err = s.RecvMsg(into); into.joined > 0 && into.from != nil {
			into.from.notePiece()
		}
	}
	return err
}

// join adds data to the pieces of r. It returns the whole message, or false if that has not arrived yet.
func (r *incomingMessage) join(data mem.BufferSlice) (_ mem.BufferSlice, whole bool) {
	var mark [1]byte
	if data.CopyTo(mark[:]); mark[0] != pieceMark && mark[0] != lastPieceMark {
		return data, true
	}
	if size := r.joined + data.Len() - 1; r.receiver != nil {
		r.err = r.receiver.admit(r.call, size, 2*size, r.isPart) // its decoded form takes at least as much again
	} else if size > codec.MaxMessage {
		r.err = fmt.Errorf("it is larger than %d bytes", codec.MaxMessage)
	}
	if r.err != nil {
		r.incomplete = false
		return nil, false
	}
	r.pieces, r.joined = append(r.pieces, data.Materialize()[1:]), r.joined+data.Len()-1
	if mark[0] != lastPieceMark {
		return nil, false
	}
	all := slices.Concat(r.pieces...) // a buffer that grew with each piece would leave four times its size as garbage
	r.pieces = nil
	return mem.BufferSlice{mem.SliceBuffer(all)}, true
}

// pacedServerStream is a grpc.ServerStream on a paced connection.
type pacedServerStream struct {
	grpc.ServerStream
	sender *pacedSender
}

func (s pacedServerStream) SendMsg(m any) error {
	return s.sender.send(s.ServerStream, m.(*outgoingMessage), func() {})
}

// send sends msg on a stream of c.
func (c *Conn) send(s grpc.ClientStream, msg *outgoingMessage) error {
	if c.paced.Load() == nil {
		return s.SendMsg(msg)
	}
	return c.sender.send(s, msg, c.notePiece)
}

func (c *Conn) notePiece() { c.lastPiece.Store(new(time.Now())) }

// slack returns the time that a call needs beyond the limits for a near server on an idle path.
func (c *Conn) slack() time.Duration {
	if at := c.lastPiece.Load(); at != nil && time.Since(*at) < behindPieces {
		return c.cfg.Trip.Slack() + behindPieces
	}
	return c.cfg.Trip.Slack()
}
