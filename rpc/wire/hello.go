package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"consul.internal/internal/fault"
)

// The first byte of a connection, or of the stream inside TLS, selects the protocol. This package's own values cannot be confused
// with plain text, HTTP/2 or TLS, which all start with a byte below 0x80.
const (
	firstTLS   byte = 0x16 // TLS handshake record (RFC 8446, 5.1)
	firstRaft  byte = 0xc1
	firstCalls byte = 0xc2
	firstNames byte = 0xc3 // package push session
	// FirstPaths selects the protocol of package wan/paths. It is exported because that package writes the byte itself on the
	// streams of a link.
	FirstPaths byte = 0xc5
)

const (
	// helloVersion is the version of the raft handshake: the hello and its answer.
	helloVersion = 1
	// maxID bounds each ID in a hello. IDs are UUIDs of 36 bytes.
	maxID = 64
	// maxHello is the maximum size of a hello in any version, so that a server can fully read and
	// answer a hello whose version it does not know.
	maxHello = 512
)

// hello is the first message on a raft stream. It is encoded as a version byte, a 2-byte length,
// and three IDs that each have a 1-byte length prefix.
type hello struct {
	Cluster string // ID of the dialer's cluster, or ""
	From    string // node ID of the dialer
	To      string // node ID of the server that the dialer expects to reach
}

func (h hello) append(b []byte) ([]byte, error) {
	for _, id := range []string{h.Cluster, h.From, h.To} {
		if len(id) > maxID {
			return nil, fault.Newf(fault.Invalid, "the node or cluster ID %.20q… of a raft connection is longer than %d bytes", id, maxID)
		}
	}
	n := 3 + len(h.Cluster) + len(h.From) + len(h.To)
	b = append(b, helloVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(n))
	for _, id := range []string{h.Cluster, h.From, h.To} {
		b = append(b, byte(len(id)))
		b = append(b, id...)
	}
	return b, nil
}

// readHello reads an entire hello. The Reason is Accepted unless the hello must be rejected.
func readHello(r io.Reader) (hello, Reason, error) {
	var head [3]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return hello{}, 0, err
	}
	var room [maxHello]byte
	n := int(binary.BigEndian.Uint16(head[1:]))
	if n > len(room) {
		return hello{}, Malformed, nil
	}
	body := room[:n]
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, 0, err
	}
	if head[0] != helloVersion {
		return hello{}, OtherVersion, nil
	}
	var h hello
	for _, id := range []*string{&h.Cluster, &h.From, &h.To} {
		if len(body) == 0 {
			return hello{}, Malformed, nil
		}
		n := int(body[0])
		if n > maxID || n > len(body)-1 {
			return hello{}, Malformed, nil
		}
		*id, body = string(body[1:1+n]), body[1+n:]
	}
	if len(body) > 0 {
		return hello{}, Malformed, nil
	}
	return h, Accepted, nil
}

// answer is the reply to a hello. It is encoded as a reason byte and an ID with a 1-byte length
// prefix.
type answer struct {
	reason Reason
	id     string // on a mismatch, the refusing server's cluster or node ID
}

func (a answer) append(b []byte) []byte {
	id := a.id[:min(len(a.id), maxID)]
	b = append(b, byte(a.reason), byte(len(id)))
	return append(b, id...)
}

func readAnswer(r io.Reader) (answer, error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return answer{}, err
	}
	var room [maxID]byte
	if int(head[1]) > len(room) {
		return answer{}, fault.Newf(fault.Unavailable,
			"invalid reply to the raft hello: check that this is the server port (ports.server) of a server")
	}
	id := room[:head[1]]
	if _, err := io.ReadFull(r, id); err != nil {
		return answer{}, err
	}
	return answer{reason: Reason(head[0]), id: string(id)}, nil
}

// Reason indicates why a server refused a raft stream.
type Reason uint8

const (
	Accepted        Reason = iota
	OtherCluster           // the server belongs to another cluster
	OtherNode              // another server has this address
	OtherVersion           // the server does not support this version of the hello
	Malformed              // the hello is invalid
	NeedsTLS               // the server accepts only TLS
	NotAServer             // the certificate does not belong to a server
	Closing                // the server accepts no raft streams at the moment
	OtherDatacenter        // the cluster handshake names a different datacenter
)

// RefusedError is returned if a server has refused a raft stream.
type RefusedError struct {
	Reason Reason
	Addr   string
	Ours   string // the cluster or node ID that was sent
	Theirs string // the ID that the server has instead
}

func (e *RefusedError) Error() string {
	switch e.Reason {
	case OtherCluster:
		return fmt.Sprintf(
			"the server at %s belongs to cluster %s, but this server belongs to cluster %s: "+
				"stop the servers of one cluster and empty their data directories, so that they can join the other",
			e.Addr, e.Theirs, e.Ours)
	case OtherNode:
		return fmt.Sprintf("the server at %s has the node ID %s instead of %s", e.Addr, e.Theirs, e.Ours)
	case OtherVersion:
		return fmt.Sprintf(
			"the server at %s does not know version %d of the raft hello: one of the two servers runs a version that is too old",
			e.Addr, helloVersion)
	case Malformed:
		return fmt.Sprintf("the server at %s refused the raft hello as invalid", e.Addr)
	case NeedsTLS:
		return fmt.Sprintf(
			"the server at %s accepts only TLS (verify_incoming): set tls.internal_rpc.verify_outgoing on this server", e.Addr)
	case NotAServer:
		return fmt.Sprintf(
			"the server at %s accepts raft only with a certificate for the name %s: "+
				"create one with consul tls cert create -server", e.Addr, e.Theirs)
	case Closing:
		return fmt.Sprintf("the server at %s accepts no raft streams at the moment", e.Addr)
	}
	return fmt.Sprintf("the server at %s refused the raft stream for an unknown reason (%d)", e.Addr, e.Reason)
}

// Unwrap returns the fault.Kind of the error.
func (e *RefusedError) Unwrap() error {
	switch e.Reason {
	case NeedsTLS, NotAServer:
		return fault.Denied
	case OtherCluster:
		return fault.Conflict
	case OtherVersion, Malformed:
		return fault.Invalid
	}
	return fault.Unavailable
}
