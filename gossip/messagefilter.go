package gossip

import (
	"sync"
	"time"

	"consul.internal/internal/notify"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// Message types from serf's wire protocol.
const (
	msgLeave       = 0
	msgJoin        = 1
	msgPushPull    = 2
	msgUserEvent   = 3
	msgQuery       = 4
	msgKeyRequest  = 7
	msgKeyResponse = 8
)

const (
	// maxIntent is the maximum size of a join or leave message, which carries only a name of up
	// to 128 characters and a Lamport time.
	maxIntent = 512
	// maxLeap is the largest accepted jump in a Lamport clock. Each change advances a clock by
	// one, so a jump beyond this indicates corruption. A few such jumps could overflow the clock,
	// after which serf would ignore all messages.
	maxLeap = 1 << 32
	// intentWindow is the period in which at most Config.MaxMembers messages about unknown members
	// are accepted. The limit is needed because serf buffers such messages (see intentTimeout).
	intentWindow = time.Minute
)

// intent is a serf join or leave message. It is also used to decode the LTime field of user events and queries.
type intent struct {
	LTime uint64
	Node  string
}

// messageFilter wraps serf's delegate. It routes probe messages to the prober, and drops messages
// that would corrupt serf's clocks or make serf use too much memory.
type messageFilter struct {
	memberlist.Delegate
	members *memberFilter
	prober  *prober
	queried chan<- struct{} // signals queries, which may change the keys
	leaves  chan<- struct{} // signals that a member may be leaving
	managed bool            // the pool has ManagedKeys

	mu      sync.Mutex
	clock   [3]uint64 // highest Lamport time seen for members, events and queries
	since   time.Time // start of the current intentWindow
	unknown int       // messages about unknown members in the window
}

func (f *messageFilter) NotifyMsg(buf []byte) {
	switch {
	case len(buf) == 0, f.managed && mayBeKeyQuery(buf):
	case buf[0] == msgSync, buf[0] == msgKeys, buf[0] == msgStays, buf[0] == msgHealth:
		f.prober.receive(buf)
	case buf[0] >= msgReport && buf[0] <= msgAsk:
		f.members.pace.messagePending() // a member may be suspected
		f.prober.receive(buf)
	case f.valid(buf):
		f.members.pace.messagePending() // serf rebroadcasts most messages
		f.Delegate.NotifyMsg(buf)
		switch buf[0] {
		case msgQuery:
			notify.Signal(f.queried)
		case msgLeave:
			notify.Signal(f.leaves)
		}
	}
}

func (f *messageFilter) GetBroadcasts(overhead, limit int) [][]byte {
	out := f.Delegate.GetBroadcasts(overhead, limit)
	f.members.pace.sending(len(out))
	return out
}

// valid reports whether serf can process a message safely.
func (f *messageFilter) valid(buf []byte) bool {
	if len(buf) == 0 {
		return false
	}
	var head intent
	clock := 0
	switch buf[0] {
	case msgLeave, msgJoin:
		if len(buf) > maxIntent || !decode(buf[1:], &head) || ValidName(head.Node) != nil {
			return false
		}
	case msgUserEvent:
		clock = 1
	case msgQuery:
		clock = 2
	case msgPushPull:
		return false // valid only on a stream
	default:
		return true
	}
	if clock > 0 && !decode(buf[1:], &head) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.advance(clock, head.LTime) && (clock > 0 || f.admitUnknown(head.Node))
}

// advance moves a clock forward to t, or returns false if the jump would exceed maxLeap. The
// caller holds f.mu.
func (f *messageFilter) advance(clock int, t uint64) bool {
	if t > f.clock[clock] && t-f.clock[clock] > maxLeap {
		return false
	}
	f.clock[clock] = max(f.clock[clock], t)
	return true
}

// admitUnknown reports whether a message about name may be kept. The caller holds f.mu.
func (f *messageFilter) admitUnknown(name string) bool {
	if f.members.known(name) {
		return true
	}
	if now := time.Now(); now.Sub(f.since) >= intentWindow {
		f.since, f.unknown = now, 0
	}
	f.unknown++
	return f.unknown <= f.members.max
}

func (f *messageFilter) MergeRemoteState(buf []byte, join bool) {
	if len(buf) == 0 || buf[0] != msgPushPull {
		return
	}
	var state serfState
	if !decode(buf[1:], &state) || len(state.StatusLTimes) > 2*f.members.max || len(state.LeftMembers) > 2*f.members.max {
		return
	}
	for name := range state.StatusLTimes {
		if ValidName(name) != nil {
			return
		}
	}
	f.mu.Lock()
	ok := f.advance(0, state.LTime) && f.advance(1, state.EventLTime) && f.advance(2, state.QueryLTime)
	for _, t := range state.StatusLTimes {
		ok = ok && f.advance(0, t)
	}
	f.mu.Unlock()
	if !ok {
		return
	}
	f.Delegate.MergeRemoteState(buf, join)
	if len(state.LeftMembers) > 0 {
		notify.Signal(f.leaves)
	}
}

// decode unmarshals buf as MessagePack, serf's encoding, and reports whether it succeeded.
func decode(buf []byte, into any) bool {
	return codec.NewDecoderBytes(buf, &codec.MsgpackHandle{}).Decode(into) == nil
}

// encode returns a message in serf's format: the kind byte followed by v in MessagePack.
func encode(kind byte, v any) ([]byte, error) {
	var out []byte
	if err := codec.NewEncoderBytes(&out, &codec.MsgpackHandle{}).Encode(v); err != nil {
		return nil, err
	}
	return append([]byte{kind}, out...), nil
}
