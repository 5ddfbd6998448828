package remote

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"consul.internal/rpc/pace"
)

// replier performs one incoming call, and sends its reply.
type replier struct {
	*Server
	stream grpc.ServerStream
	op     rpc.Operation
	out    any
	room   room
	hush   func() // ends the notices, which must not mix with the reply
	begun  bool   // the head of a list has been sent
}

// serve passes the request to the Handler, and sends the reply.
func (r *replier) serve(ctx context.Context, in any) error {
	isRead := rpc.ReadOf(in) != nil
	mayDrop := isRead && r.op.Idempotent
	if _, isList := r.out.(rpc.Listing); isList && mayDrop && r.room != roomUnknown {
		ctx = r.withOutlet(ctx)
	}
	r.limitForOldCaller(in)
	if err := r.deps.Handler.Call(ctx, r.op.Name, in, r.out); err != nil || r.begun {
		return err
	}
	if !isRead {
		ctx = cpu.Exempt(deadline.Detach(ctx)) // a write has happened, so its reply must not wait
	}
	size := cpu.SizeOf(r.out)
	if size < smallReply() {
		encoded, err := r.encode(ctx, size, r.out)
		if err != nil {
			return err
		}
		if size = len(encoded); size < smallReply() {
			return r.sendSmall(ctx, encoded)
		}
	}
	if r.room == roomSmall && mayDrop {
		return errNeedsRoom(size)
	}
	deadline.Extend(ctx)
	need := size
	if l, isList := r.out.(rpc.Listing); isList && r.room == roomLarge {
		need = rpc.ShareOf(l.List())
	}
	if account := memory.AccountOf(ctx); !account.Afford(need) && mayDrop {
		err := rpc.Reread(ctx, in, r.out, func(ctx context.Context, in any) error {
			if err := account.Await(ctx, need, size); err != nil {
				return err
			}
			return r.deps.Handler.Call(ctx, r.op.Name, in, r.out)
		})
		if err != nil || r.begun {
			return err
		}
	}
	return r.sendLarge(ctx)
}

// limitForOldCaller tells the leader what a caller without pieces accepts. Delete this when 0.8.0 is no longer supported.
func (r *replier) limitForOldCaller(in any) {
	if txn, ok := in.(*rpc.TxnRequest); ok && r.room == roomUnknown {
		txn.MaxReply = codec.MaxMessage
	}
}

// withOutlet lets a forwarded call send on its parts as they arrive.
func (r *replier) withOutlet(ctx context.Context) context.Context {
	return rpc.WithOutlet(ctx, &rpc.Outlet{
		Reply: r.out, OnlySmall: r.room == roomSmall, Pass: func(watch rpc.Watch) error { return r.sendItems(ctx, watch) },
	})
}

func (r *replier) encode(ctx context.Context, size int, v any) ([]byte, error) {
	return cpu.Compute(ctx, size, func() ([]byte, error) {
		encoded, err := r.codec.encodeReply(v, size)
		return encoded, errEncoding(err)
	})
}

func (r *replier) sendSmall(ctx context.Context, encoded []byte) error {
	if infoOf(r.stream.Context()).sender.takesLong(encoded) {
		deadline.Extend(ctx)
	}
	r.hush()
	return sendMessage(r.stream, &outgoingMessage{encoded: encoded})
}

func (r *replier) sendLarge(ctx context.Context) error {
	share := r.deps.Memory.Claim(ctx)
	defer share.Release()
	if _, isList := r.out.(rpc.Listing); isList && r.room == roomLarge {
		cpu.Expect(ctx, cpu.SizeOf(r.out))
		return r.sendItems(ctx, share.Watch)
	}
	encoded, err := r.encode(ctx, cpu.SizeOf(r.out), r.out)
	if err != nil {
		return err
	}
	share.Set(max(share.Bytes(), len(encoded)))
	r.hush()
	if r.room == roomLarge {
		return r.sendInPieces(encoded, share.Watch)
	}
	return r.sendWhole(encoded, share.Watch)
}

// sendWhole sends a large reply to a caller that takes no pieces, other than those of a paced connection. gRPC keeps such a message
// until it is read or the connection ends, so a caller that has to give way loses its connection.
func (r *replier) sendWhole(encoded []byte, watch rpc.Watch) error {
	info := infoOf(r.stream.Context())
	switch {
	case len(encoded) > codec.MaxMessage:
		return r.deps.Memory.Refuse("the reply to %s has %d bytes, and an agent of an older release accepts only %d: upgrade that agent",
			r.op.Name, len(encoded), codec.MaxMessage)
	case info.sender != nil:
		return r.sendInPieces(encoded, watch)
	}
	defer watch(func() { r.wg.Go(func() { _ = info.conn.Close() }) })() // the error does not matter
	msg := &outgoingMessage{encoded: encoded, written: make(signalingPool)}
	if err := sendMessage(r.stream, msg); err != nil || len(encoded) < medium {
		return err
	}
	select {
	case <-msg.written:
	case <-r.stream.Context().Done():
	}
	return nil
}

// sendItems empties the list of the reply, and sends it in parts. The first call also sends the head.
func (r *replier) sendItems(ctx context.Context, watch rpc.Watch) error {
	items := r.out.(rpc.Listing).List().Take()
	if !r.begun {
		head, err := r.encode(ctx, 0, r.out)
		if err != nil {
			return err
		}
		deadline.Extend(ctx)
		r.hush()
		r.begun = true
		if err := r.sendWatched(slices.Concat([]byte{headMark}, head), watch); err != nil {
			return err
		}
	}
	for next := 0; next < items.Len(); {
		cpu.Pace(ctx) // short lists get their turns between the parts
		part, err := cpu.Compute(ctx, smallReply(), func() (part []byte, err error) {
			part, next, err = r.codec.encodePart(r.out, items, next)
			return part, errEncoding(err)
		})
		if err == nil {
			err = r.sendInPieces(part, watch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendInPieces sends a message of any size. gRPC would buffer a whole message at the caller, beyond the flow control window.
func (r *replier) sendInPieces(encoded []byte, watch rpc.Watch) error {
	size := memory.Small
	if infoOf(r.stream.Context()).sender != nil {
		size = pace.Piece // on a narrow path, each piece counts as progress
	}
	if len(encoded) <= 2*size {
		return r.sendWatched(encoded, watch)
	}
	for piece := range piecesOf(encoded, size) {
		if err := r.sendWatched(piece, watch); err != nil {
			return err
		}
	}
	return nil
}

// sendWatched sends one message, unless the caller has to give way first. Only the end of the handler interrupts SendMsg, so that runs
// in a goroutine.
func (r *replier) sendWatched(encoded []byte, watch rpc.Watch) error {
	result := make(chan error, 2)
	r.wg.Go(func() { result <- sendMessage(r.stream, &outgoingMessage{encoded: encoded}) })
	defer watch(func() {
		result <- fault.Newf(fault.Overloaded, "the server has ended a large reply that was not read for %v, because others wait for its memory",
			memory.Stall)
	})()
	return <-result
}
