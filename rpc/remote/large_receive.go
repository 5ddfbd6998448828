package remote

import (
	"context"
	"errors"
	"fmt"
	"io"

	"consul.internal/internal/deadline"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

// errOutgrown ends an attempt whose reply needs a larger share than the caller can get without waiting.
var errOutgrown = errors.New("the reply has outgrown its share of memory")

// receiver keeps the memory of one call's reply within a share.
type receiver struct {
	replies *memory.Replies
	method  string
	out     any
	outlet  *rpc.Outlet // may be nil
	isRead  bool        // the call may be repeated

	share  *memory.Share // nil until the call needs one
	held   int           // memory of what out holds
	length int           // encoded size of what has been decoded
	last   int           // memory of the last message
	wanted int           // the share that errOutgrown asks for
	passes bool          // the list goes to the outlet part by part
	passed bool          // the outlet has got a part
}

// receive performs a call through attempt, and repeats it for as long as its reply lacks memory.
func (r *receiver) receive(ctx context.Context, in any, attempt func(in any, has room) error) error {
	account := memory.AccountOf(ctx)
	defer func() {
		if r.share != nil {
			account.Keep(r.share)
		}
	}()
	has, mayWait := roomSmall, r.outlet == nil || !r.outlet.OnlySmall
	switch {
	case !r.isRead:
		has = roomLarge
		if txn, ok := in.(*rpc.TxnRequest); ok && txn.Room > r.limit(ctx) { // the first caller knows only its own memory
			lowered := *txn
			lowered.Room = r.limit(ctx)
			in = &lowered
		}
	case rpc.ReadOf(in).MinIndex > 0:
		account.Release()
	case mayWait && r.shareFor(ctx).Try(memory.PartsShare):
		has = roomLarge
	}
	err := attempt(in, has)
	length := memory.UnknownLength
	if errors.Is(err, needsLittleRoom) {
		length = memory.Brief
	}
	for r.isRead && (errors.Is(err, errOutgrown) || (mayWait && has == roomSmall && wasDropped(err))) {
		deadline.Extend(ctx)
		account.Release()
		has, r.held, r.length, r.passes = roomLarge, 0, 0, false
		if err := r.shareFor(ctx).Wait(ctx, max(r.wanted, memory.PartsShare), length); err != nil {
			return memory.Busy(err)
		}
		err = rpc.Reread(ctx, in, r.out, func(ctx context.Context, in any) error {
			r.outlet = rpc.OutletFor(ctx, r.out)
			return attempt(in, has)
		})
	}
	if r.share != nil && (err != nil || r.length < smallReply()) {
		r.share.Release()
	} else if r.share != nil {
		r.share.Set(memory.PartsShare + r.held)
	}
	if err != nil && r.passed { // an error without a kind is not retried
		return fmt.Errorf("the list has broken off: %s", err.Error())
	}
	return err
}

func (r *receiver) shareFor(ctx context.Context) *memory.Share {
	if r.share == nil {
		r.share = r.replies.Share(ctx)
	}
	return r.share
}

// limit returns the most memory that the reply may take. That of a write cannot wait for the budget, so a branch gets less for it.
func (r *receiver) limit(ctx context.Context) int {
	limit := codec.Lowered(r.replies.Share(ctx).Largest())
	if !r.isRead && memory.IsOfBranch(ctx) {
		return min(limit, 4*codec.MaxMessage)
	}
	return limit
}

// admit makes room for a message of some length, which takes bytes beyond r.held. isPart says that it can go to the outlet.
func (r *receiver) admit(ctx context.Context, length, bytes int, isPart bool) error {
	if r.length+length < smallReply() {
		return nil
	}
	total := r.held + bytes
	share, mayPass := r.shareFor(ctx), isPart && r.outlet != nil
	need, limit := memory.PartsShare+total, r.limit(ctx)
	if mayPass && !r.passes && (total > limit || !share.Try(need)) {
		r.passes = true
	}
	if r.passes {
		total = bytes // the earlier parts are about to leave
	}
	switch {
	case total > limit && r.isRead:
		return r.replies.Refuse("the reply to %s needs more than the %d MiB that this agent allows one reply: "+
			"ask for less, or allow the agent more memory", r.method, limit>>20)
	case total > limit:
		return r.replies.Refuse("the servers have performed %s, but its reply needs more than the %d MiB that this agent allows one reply: "+
			"allow the agent more memory", r.method, limit>>20)
	case r.passes && bytes <= max(memory.PartsShare/2, share.Bytes()-memory.PartsShare), r.passed && bytes <= 2*memory.PartsShare:
		share.Set(max(share.Bytes(), memory.PartsShare+r.held+bytes))
	case share.Grow(need):
	case r.passed:
		return memory.Busy(errors.New("an item is very large"))
	case r.isRead:
		r.wanted = memory.PartsShare + min(2*total, limit)
		return errOutgrown
	default: // the write has happened, and an error would hide that
		share.Set(need)
	}
	return nil
}

// decode decodes one message after it has made room for the result, and for the encoding in which the request passes that on.
func (r *receiver) decode(ctx context.Context, c grpcCodec, data []byte, into any, isPart bool) error {
	return c.decodeReply(data, into, isPart, func(decoded int) error {
		bytes := decoded + len(data)
		if err := r.admit(ctx, len(data), bytes, isPart); err != nil {
			return err
		}
		r.held, r.length, r.last = r.held+bytes, r.length+len(data), bytes
		return nil
	})
}

// receiveParts reads the parts that follow the head of a list.
func (r *receiver) receiveParts(s messageStream, head *incomingMessage) error {
	list := r.out.(rpc.Listing).List()
	for {
		memory.AwaitCollector()
		part := &incomingMessage{call: head.call, read: head.read, notice: head.notice, from: head.from, receiver: r, isPart: true}
		err := receiveWhole(s, part)
		if head.err = part.err; errors.Is(err, io.EOF) && part.joined == 0 {
			return nil
		} else if err != nil || part.err != nil {
			return err
		}
		if !r.passes || list.Len() == 0 {
			continue
		}
		r.passed = true
		if head.err = r.outlet.Pass(r.share.Watch); head.err != nil {
			return nil
		}
		list.Take()
		r.held = 0
		r.share.Set(memory.PartsShare + r.last) // the buffers of the outlet keep the size of a part
	}
}
