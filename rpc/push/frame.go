package push

import (
	"encoding/binary"
	"errors"
	"io"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/changefeed"
	"consul.internal/rpc/codec"
	"consul.internal/view"
)

const (
	// maxAsk is the maximum size of a frame from an agent: a name and a token.
	maxAsk = 64 << 10
	// lengthSize is the size of a frame's length prefix in bytes.
	lengthSize = 4
	// version is the protocol version, which each side sends in its first frame.
	version = 2
	// minVersion is the oldest protocol version that a peer may speak.
	minVersion = 2
)

// hello is the agent's first frame.
type hello struct {
	Version    int
	Datacenter string        // datacenter whose catalog the agent subscribes to
	Hop        int           // number of servers on the session's path, including the receiver
	Heartbeat  time.Duration // requested heartbeat interval
	Node       string        `cbor:",omitempty"` // the agent's name
	Pings      bool          `cbor:",omitempty"` // the agent answers pings
	Shared     bool          `cbor:",omitempty"` // offers a shared connection
	Limit      view.Detour   `cbor:",omitempty"` // longest accepted relay chain; see Request.Limit
	Stamps     bool          `cbor:",omitempty"` // asks for the stamps of clock.go
	Questions  bool          `cbor:",omitempty"` // the agent answers the questions of question.go
}

// answer is the server's first frame.
type answer struct {
	Version int           `cbor:",omitempty"`
	Kind    string        `cbor:",omitempty"` // fault kind of Error
	Error   string        `cbor:",omitempty"` // why the session was refused; empty if it was accepted
	Later   time.Duration `cbor:",omitempty"` // retry delay; see view.LaterError.After
	Shared  bool          `cbor:",omitempty"` // the connection is shared, and an opAnswer will answer the hello's request
	Watched bool          `cbor:",omitempty"` // the client should not retry until it receives an opRetry
	Relayed bool          `cbor:",omitempty"` // the error is view.ErrRelayed
	Probes  bool          `cbor:",omitempty"` // always set, or release 0.8.0 sends no probes; delete it with the support for that release
	Queries bool          `cbor:",omitempty"` // the server knows view.KindQueries
}

// answerOf returns the answer that refuses a session with err, or accepts it if err is nil.
func answerOf(err error) answer {
	a := answer{Version: version, Probes: true, Queries: true}
	if err != nil {
		a.Kind, a.Error, a.Relayed = string(fault.Of(err)), err.Error(), errors.Is(err, view.ErrRelayed)
	}
	if later, ok := errors.AsType[*view.LaterError](err); ok {
		a.Later = later.After
	}
	return a
}

// err returns the error of an answer that refuses a session.
func (a answer) err() error {
	err := fault.With(fault.Kind(a.Kind), errors.New(a.Error))
	if a.Relayed {
		err = view.ErrRelayed
	}
	if a.Later > 0 {
		return &view.LaterError{Err: err, After: a.Later}
	}
	return err
}

// content is the part of an Event that is the same for all subscribers in the same
// state.
type content struct {
	Kind     view.Kind           `cbor:"k,omitempty"`
	Name     string              `cbor:"n,omitempty"`
	Reset    bool                `cbor:"r,omitempty"`
	Changes  []changefeed.Change `cbor:"c,omitempty"`
	Added    []uint64            `cbor:"a,omitempty"`
	Removed  []uint64            `cbor:"d,omitempty"`
	End      string              `cbor:"e,omitempty"`
	Refused  string              `cbor:"f,omitempty"`
	Full     *view.Progress      `cbor:"p,omitempty"`
	Unknown  bool                `cbor:"u,omitempty"`
	Filtered bool                `cbor:"h,omitempty"`
}

var errFrame = fault.Newf(fault.Invalid, "the server sent a catalog update with an invalid header; the agent connects again")

// readFrame reads a frame of at most limit bytes.
func readFrame(r io.Reader, limit int) ([]byte, error) {
	var length [lengthSize]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > uint32(limit) {
		return nil, fault.Newf(fault.Invalid,
			"the connection for catalog updates received a frame of %d bytes; the maximum is %d", n, limit)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return b, err
}

// appendFrame appends a length-prefixed frame to b, calling fill to append the payload.
func appendFrame(b []byte, fill func([]byte) ([]byte, error)) ([]byte, error) {
	start := len(b)
	out, err := fill(append(b, make([]byte, lengthSize)...))
	if err != nil {
		return b, err
	}
	n := len(out) - start - lengthSize
	if err := checkSize(n); err != nil {
		return b, err
	}
	binary.BigEndian.PutUint32(out[start:], uint32(n))
	return out, nil
}

// checkSize returns an error if an update of n bytes is too large.
func checkSize(n int) error {
	if n <= codec.MaxMessage {
		return nil
	}
	return fault.Newf(fault.Invalid, "a catalog update of %d bytes is too large to be pushed to agents; the maximum is %d: "+
		"reduce the service's metadata or check output", n, codec.MaxMessage)
}

// appendMessage appends a frame with the encoded value v.
func appendMessage(b []byte, c *codec.Codec, v any) ([]byte, error) {
	return appendFrame(b, func(b []byte) ([]byte, error) {
		data, err := c.Encode(v)
		return append(b, data...), err
	})
}

// head is the per-subscriber header of an Event frame. It consists of four varints (the Ask's
// sequence number, microseconds since the last leader contact, the index and the epoch), followed
// by the length-prefixed cluster ID. An empty cluster ID means that there is no position.
type head struct {
	seq      uint64
	age      time.Duration
	position view.Position
}

func (h head) append(b []byte) []byte {
	b = binary.AppendUvarint(b, h.seq)
	b = binary.AppendUvarint(b, uint64(max(0, h.age.Microseconds())))
	b = binary.AppendUvarint(b, h.position.Index)
	b = binary.AppendUvarint(b, h.position.Epoch)
	b = binary.AppendUvarint(b, uint64(len(h.position.Cluster)))
	return append(b, h.position.Cluster...)
}

// cutHead decodes a head and returns the rest of the frame.
func cutHead(b []byte) (h head, rest []byte, err error) {
	var n [5]uint64
	for i := range n {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return h, nil, errFrame
		}
		n[i], b = v, b[size:]
	}
	if n[4] > uint64(len(b)) || n[1] > uint64(maxAge.Microseconds()) {
		return h, nil, errFrame
	}
	h = head{seq: n[0], age: time.Duration(n[1]) * time.Microsecond, position: view.Position{Index: n[2], Epoch: n[3]}}
	h.position.Cluster = string(b[:n[4]])
	return h, b[n[4]:], nil
}

// maxAge caps head.age to prevent overflow.
const maxAge = 100 * 365 * 24 * time.Hour

// appendEvent appends an Event as a frame. A heartbeat has no content.
func appendEvent(b []byte, c *codec.Codec, e *view.Event) ([]byte, error) {
	return appendFrame(b, func(b []byte) ([]byte, error) {
		b = head{e.Seq, min(e.LeaderAge, maxAge), e.Position}.append(b)
		data, err := encodeContent(c, e)
		return append(b, data...), err
	})
}

// encodeContent returns what follows an Event's head. The result may be shared, and must not be changed.
func encodeContent(c *codec.Codec, e *view.Event) ([]byte, error) {
	if e.Heartbeat {
		return nil, nil
	}
	return e.Shared.Bytes(func() ([]byte, error) {
		return c.Encode(content{
			e.Subject.Kind, e.Subject.Name, e.Reset, e.Changes, e.Added, e.Removed, e.End, e.Refused, e.Full, e.Unknown, e.Filtered,
		})
	})
}

// readEvent decodes the frame of an Event.
func readEvent(b []byte, c *codec.Codec) (view.Event, error) {
	h, rest, err := cutHead(b)
	if err != nil {
		return view.Event{}, err
	}
	return decodeEvent(h, rest, c)
}

func decodeEvent(h head, rest []byte, c *codec.Codec) (view.Event, error) {
	e := view.Event{Seq: h.seq, LeaderAge: h.age, Position: h.position}
	if len(rest) == 0 {
		e.Heartbeat = true
		return e, nil
	}
	var body content
	if err := c.Decode(rest, &body); err != nil {
		return view.Event{}, fault.Newf(fault.Invalid, "could not decode a catalog update from the server: %w", err)
	}
	e.Subject, e.Changes = view.Subject{Kind: body.Kind, Name: body.Name}, body.Changes
	e.Reset, e.Added, e.Removed, e.Filtered = body.Reset, body.Added, body.Removed, body.Filtered
	e.End, e.Refused, e.Full, e.Unknown = body.End, body.Refused, body.Full, body.Unknown
	return e, nil
}
