package remote

import (
	"context"
	"errors"
	"strconv"

	"google.golang.org/grpc/metadata"

	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

// Large replies must not multiply an agent's memory, however many are in progress and however slowly they are read.
//
// Each call says in a header whether its caller has room for a large reply, which is a share of its memory.Replies. A plain read takes
// a share in advance if plenty is free. A blocking query never does. If the reply turns out to be large and the caller has no room,
// the server drops it and answers with the reason needsRoom. The caller then waits for a share, and reads again. A server without a
// share of its own does the same. A waiting request thus holds no reply.
//
// A large rpc.Listing travels as a head, which is the reply without its list, and as parts, which are arrays of about memory.Small
// bytes. The caller charges each part to its share before it decodes it. It collects the parts while memory is plentiful, so that the
// call can still be retried. Otherwise it passes them to its rpc.Outlet one by one, and gRPC's flow control holds back the server.
// Any other large reply travels in pieces, and needs its memory at once.
//
// For example, a client agent with 10 MB for replies asks a follower for 90 MB of checks. It collects what fits into 5 MB, writes it to
// its HTTP client, and goes on with 2 MB. The follower does the same between the leader and the client agent.
const (
	roomHeader = "consul-room"
	// indexTrailer carries the index of a reply that was dropped; see rpc.Reread.
	indexTrailer = "consul-index"
	// headMark begins the head of a list. No CBOR value begins with this byte.
	headMark = 0xfc
	// needsRoom is the reason of the refusal that makes a caller wait for a share.
	needsRoom fault.Reason = "needs-room"
	// needsLittleRoom takes its place for a reply of up to memory.Brief bytes.
	needsLittleRoom fault.Reason = "needs-little-room"
)

// room is what a caller accepts.
type room string

const (
	// roomUnknown means that the caller runs 0.8.0, and accepts one message of up to codec.MaxMessage bytes.
	roomUnknown room = ""
	roomSmall   room = "small"
	roomLarge   room = "large"
)

func roomOf(ctx context.Context) room {
	values := metadata.ValueFromIncomingContext(ctx, roomHeader)
	switch {
	case len(values) == 0:
		return roomUnknown
	case room(values[0]) == roomLarge:
		return roomLarge
	}
	return roomSmall
}

// noteDropped copies the index of a dropped reply from the trailer into out.
func noteDropped(trailer metadata.MD, out any) {
	if values, meta := trailer.Get(indexTrailer), rpc.MetaOf(out); len(values) > 0 && meta != nil {
		meta.Index, _ = strconv.ParseUint(values[0], 10, 64) // 0 has no effect
	}
}

func errNeedsRoom(length int) error {
	reason := needsRoom
	if length <= memory.Brief {
		reason = needsLittleRoom
	}
	return fault.Because(reason, fault.Newf(fault.Overloaded, "the reply is large, and its caller must first reserve memory for it"))
}

// wasDropped reports whether err comes from errNeedsRoom.
func wasDropped(err error) bool { return errors.Is(err, needsRoom) || errors.Is(err, needsLittleRoom) }

// smallReply returns the size from which a reply is large, and the size of a part.
func smallReply() int { return codec.Lowered(memory.Small) }
