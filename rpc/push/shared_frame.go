package push

import (
	"encoding/binary"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc/codec"
	"consul.internal/rpc/pace"
)

// op is the type of a frame on a shared connection. A frame consists of an op, a session number as a varint, and a body. The
// session number is 0 if the op concerns the whole connection.
type op byte

// Ops that the subscribing side sends. The values are part of the wire protocol.
const (
	opOpen  op = iota + 1 // opens a session; the body is a Request
	opAsk                 // the body is a view.Ask
	opClose               // closes a session
	opRead                // the body counts the bytes of events that the session has read since its last opRead
	opPing                // asks for a heartbeat
	opEcho                // answers an opMark
	opProbe               // asks for an opProbed; see clock.go
)

// Ops that the serving side sends. The values are part of the wire protocol.
const (
	opAnswer op = iota + 0x41 // answers an opOpen; the body is an answer
	opPart                    // the body is a leading part of the next event's content
	opEvent                   // the body is an event's head and the rest of its content; it implies opLeave
	opJoin                    // opBeat now covers the session; the body is its index (same cluster and epoch as before)
	opLeave                   // opBeat no longer covers the session
	opBeat                    // the heartbeat of all joined sessions; the body is their greatest age in milliseconds, and then a stamp
	opEnd                     // ends a session; the body is an answer
	opRetry                   // a request refused with answer.Watched may be retried; the body is the Request
	opMark                    // asks for an opEcho, to measure queueing delay; see pace.Window
	opStamp                   // dates the following frames; the body is a stamp of clock.go
	opProbed                  // answers an opProbe, with the opStamp before it
)

const (
	// firstSession is the number of the session that the hello of a shared connection asks for.
	firstSession = 1
	// maxShared limits the sessions of one connection. It also limits the refused requests that await an opRetry.
	maxShared = 4096
	// maxPerDatacenter limits the sessions of one connection for one datacenter. A view.Mirror uses one session, and a second while
	// it searches for another server.
	maxPerDatacenter = 4
	// maxRequest is the maximum size of an encoded Request.
	maxRequest = 1 << 10
	// partSize is how many bytes of content a session sends before the next session has its turn.
	partSize = pace.Piece
	// maxUnread is the flow control limit of a session. The server starts no new event while the subscriber has this many unread
	// bytes.
	maxUnread = 512 << 10
	// eventCost is the overhead in bytes that each event counts towards maxUnread, on top of its content.
	eventCost = 128
)

var errSharedFrame = fault.Newf(fault.Invalid, "another server sent an invalid frame on the connection for catalog updates")

type sharedFrame struct {
	op      op
	session uint64
	body    []byte
}

func (f sharedFrame) append(b []byte) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0, byte(f.op))
	b = append(binary.AppendUvarint(b, f.session), f.body...)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-lengthSize))
	return b
}

func parseShared(b []byte) (sharedFrame, error) {
	if len(b) == 0 {
		return sharedFrame{}, errSharedFrame
	}
	session, size := binary.Uvarint(b[1:])
	if size <= 0 {
		return sharedFrame{}, errSharedFrame
	}
	return sharedFrame{op(b[0]), session, b[1+size:]}, nil
}

func numberFrame(o op, session, n uint64) sharedFrame {
	return sharedFrame{o, session, binary.AppendUvarint(nil, n)}
}

// number returns the body of a numberFrame, which may be at most limit.
func (f sharedFrame) number(limit uint64) (uint64, error) {
	n, size := binary.Uvarint(f.body)
	if size <= 0 || n > limit {
		return 0, errSharedFrame
	}
	return n, nil
}

// decode decodes the frame's body as CBOR.
func (f sharedFrame) decode(c *codec.Codec, into any) error {
	if c.Decode(f.body, into) != nil {
		return errSharedFrame
	}
	return nil
}

// beatFrame returns an opBeat. It rounds the age up, so that data never looks fresher than it is.
func beatFrame(age time.Duration) sharedFrame {
	return numberFrame(opBeat, 0, uint64((age + time.Millisecond - 1).Milliseconds()))
}
