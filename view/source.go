package view

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"consul.internal/catalog"
)

// Kind is the kind of a Subject.
type Kind uint8

// Kinds of subjects.
const (
	KindService Kind = iota + 1
	KindNode
	KindAddress
	KindIndex // the name index: hashes of all names
)

func (k Kind) String() string {
	switch k {
	case KindService:
		return "service"
	case KindNode:
		return "node"
	case KindAddress:
		return "address"
	case KindIndex:
		return "index"
	}
	return "kind " + strconv.Itoa(int(k))
}

// Subject is a name, an address or the name index of a datacenter. Agents subscribe to
// it.
type Subject struct {
	Kind Kind
	Name string // folded; an IP address as text; empty for the index
}

func (s Subject) String() string { return s.Kind.String() + " " + strings.TrimPrefix(s.Name, "\x00") }

// maxName is the maximum length of a subject's name. DNS names have 255 bytes at most,
// but services can be registered with longer ones.
const maxName = 1024

// valid reports whether a subject from another process is valid.
func (s Subject) valid() bool {
	switch s.Kind {
	case KindService, KindNode:
		return s.Name != "" && len(s.Name) <= maxName && catalog.Fold(s.Name) == s.Name
	case KindAddress:
		a, ok := parseAddr(s.Name)
		return ok && a.String() == s.Name
	case KindIndex:
		return s.Name == ""
	}
	return false
}

// AddressSubject returns the subject of an IP address.
func AddressSubject(a netip.Addr) Subject {
	return Subject{KindAddress, a.Unmap().WithZone("").String()}
}

// hash returns the hash of a subject in the name index. It is the same in every
// process. It is part of a SHA-256 sum, so that nobody can choose a name with the hash
// of another.
func (s Subject) hash() uint64 { return hashOf(s.Kind, s.Name) }

func hashOf[T string | []byte](k Kind, name T) uint64 {
	var b [1 + 255]byte
	b[0] = byte(k)
	var sum [sha256.Size]byte
	if len(name) <= len(b)-1 {
		sum = sha256.Sum256(b[:1+copy(b[1:], name)])
	} else {
		sum = sha256.Sum256(append(b[:1:1], name...))
	}
	return binary.BigEndian.Uint64(sum[:])
}

// Token is the position up to which a subscriber has the changes of a subject. Any
// server of the same cluster can continue there. The zero Token is the position of a
// new subscriber.
type Token struct {
	Cluster string
	Epoch   uint64 // increases when a user restores a snapshot
	Index   uint64 // the subscriber has all changes up to this index
}

// sameLife reports whether the indexes of both tokens belong to the same history.
func (t Token) sameLife(o Token) bool { return t.Cluster == o.Cluster && t.Epoch == o.Epoch }

// before reports whether t is certainly older than o.
func (t Token) before(o Token) bool {
	return t.Cluster == o.Cluster && (t.Epoch < o.Epoch || t.Epoch == o.Epoch && t.Index < o.Index)
}

// raise sets t to o if o is newer or belongs to another cluster.
func (t *Token) raise(o Token) {
	if t.Cluster != o.Cluster || t.before(o) {
		*t = o
	}
}

// Ask starts or ends a subscription.
type Ask struct {
	Subject Subject
	From    Token  // position to continue from; zero for the whole content
	Whole   bool   // the subscriber has no content: From is only the least that the server must have
	Stop    bool   // ends the subscription; only Subject counts
	Secret  string // the ACL token of the subscription
	Seq     uint64 // repeated in the events of this Ask, which differ so from those of an earlier one
	// Sum is a fingerprint of the service or name index that the subscriber has, or 0. Unlike
	// From, it stays useful when the server has restarted or rights have changed.
	Sum uint64 `cbor:"NameSum,omitempty"`
}

// Event has changes of a subject, or is a heartbeat.
//
// A large event is sent in parts. All but the last have no Token. The receiver applies
// them when it has the last one.
type Event struct {
	Subject   Subject
	Heartbeat bool          // everything that changed before has been sent, up to Token
	Seq       uint64        // of the Ask
	Token     Token         // position after this event
	LeaderAge time.Duration // time since the server heard from a leader; 0 on the leader
	Reset     bool          // Changes have the whole content and replace everything before
	Changes   []catalog.Change
	Added     []uint64 // index: hashes of new names
	Removed   []uint64 // index: hashes of removed names
	End       string   // the subscription ends; one of the End constants
	// Refused is the reason of EndDenied, one of the Refused constants. It is empty if
	// the token is valid but may not read the subject.
	Refused string `cbor:",omitempty"`
	// Shared has the encoded content for all subscribers that get the same event; nil
	// if there is only one.
	Shared *Encoding `cbor:"-"`
}

// Encoding is the encoded content of an Event. The first transport that needs it creates it.
type Encoding struct {
	once sync.Once
	data []byte
	err  error
}

// Bytes returns the content. It calls encode only once, unless e is nil.
func (e *Encoding) Bytes(encode func() ([]byte, error)) ([]byte, error) {
	if e == nil {
		return encode()
	}
	e.once.Do(func() { e.data, e.err = encode() })
	return e.data, e.err
}

// Reasons why a server ends a subscription.
const (
	EndDenied      = "denied"      // the token may not read the subject; the subscriber must delete what it has
	EndUnavailable = "unavailable" // this server cannot serve the subject now; another one may
	EndLimit       = "limit"       // the session has too many subscriptions
)

// Reasons why a server denies all subjects.
const (
	RefusedToken = "token" // the token is not valid: deleted, expired or never created
	RefusedOther = "other" // the relay only serves subscribers with its own token
)

// Session has the subscriptions of an agent to the subjects of one datacenter, at one
// server. Send and Recv may be called at the same time, each by one goroutine. Close
// may be called by any goroutine and ends both.
type Session interface {
	Send(Ask) error
	Recv() (Event, error)
	Close() error
}

// Source opens sessions. After a session has failed, the next one should be with
// another server. A session ends with its context.
type Source interface {
	Session(ctx context.Context, datacenter string) (Session, error)
}

// LaterError is the error of a server that accepts no session now.
type LaterError struct {
	Err   error
	After time.Duration // how long the subscriber should wait
}

func (e *LaterError) Error() string { return e.Err.Error() }
func (e *LaterError) Unwrap() error { return e.Err }

// sound reports whether a change from another process has all pointers that readers
// dereference.
func sound(c catalog.Change) bool {
	switch c.Op {
	case catalog.NodeSet, catalog.NodeGone:
		return c.Node != nil
	case catalog.ResolverSet, catalog.ResolverGone:
		return c.Resolver != nil
	case catalog.InstanceSet, catalog.InstanceGone:
		i := c.Instance
		if i == nil || i.Node == nil || i.Service == nil {
			return false
		}
		for _, check := range i.Checks {
			if check == nil {
				return false
			}
		}
		return true
	}
	return false
}
