package view

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// Kind identifies what a Subject refers to.
type Kind uint8

// The numeric values of Kind are part of the wire and disk formats.
const (
	KindService Kind = iota + 1
	KindNode
	KindAddress
	KindIndex     // the name index: hashes of all names
	KindEndpoints // a service's proxies and native instances, with its changefeed.Mesh
	KindPolicy    // the changefeed.Policy of a service
	KindOwner     // the changefeed.Owner of a virtual address
	KindFull      // a full copy of all names; see session_full.go
	KindZones     // the list of DNS zones
	KindZone      // a DNS zone; see document_zones.go
	KindQueries   // the list of prepared queries; see document_queries.go
)

// These kinds appear only in OnChange callbacks, never in subscriptions; see RecordSubject and SerialSubject.
const (
	kindRecord Kind = 0xf0 + iota
	kindSerial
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
	case KindEndpoints:
		return "endpoints"
	case KindPolicy:
		return "policy"
	case KindOwner:
		return "owner"
	case KindFull:
		return "full copy"
	case KindZones:
		return "list of DNS zones"
	case KindZone:
		return "DNS zone"
	case KindQueries:
		return "list of prepared queries"
	}
	return "kind " + strconv.Itoa(int(k))
}

// Subject identifies something that an agent can subscribe to.
type Subject struct {
	Kind Kind
	Name string // case-folded name, or IP address in text form; empty for the lists and KindFull
}

func (s Subject) String() string { return s.Kind.String() + " " + s.Name }

// maxName is the maximum length of a subject's name. DNS names have 255 bytes at most,
// but services can be registered with longer ones.
const maxName = 1024

// Valid reports whether s, which may come from another process, is well formed and normalized.
func (s Subject) Valid() bool {
	switch s.Kind {
	case KindService, KindNode, KindEndpoints, KindPolicy, KindOwner, KindZone:
		return s.Name != "" && len(s.ToStored().Name) <= maxName && catalog.Fold(s.Name) == s.Name && s.FromStored() == s
	case KindAddress:
		a, ok := parseAddr(s.Name)
		return ok && a.String() == s.Name
	case KindIndex, KindFull, KindZones, KindQueries:
		return s.Name == ""
	}
	return false
}

// ServiceSubject returns the normalized Subject for a service.
func ServiceSubject(name string) Subject { return Subject{KindService, catalog.Fold(name)} }

// AddressSubject returns the normalized Subject for an IP address.
func AddressSubject(a netip.Addr) Subject {
	return Subject{KindAddress, a.Unmap().WithZone("").String()}
}

// hash returns s's key in the name index, which is the same in every process. It is a truncated
// SHA-256, so an attacker cannot craft a name that collides with an existing one.
func (s Subject) hash() uint64 {
	s = s.ToStored() // agents of all releases share one index
	return hashOf(s.Kind, s.Name)
}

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

// Position is a subscriber's place in the log of changes. Any server in
// the same cluster can resume from it. A new subscriber starts with the zero Position.
type Position struct {
	Cluster string
	Epoch   uint64 // increases when a user restores a snapshot
	Index   uint64 // the subscriber has all changes up to this index
}

// sameLife reports whether t and o share a cluster and epoch, making their indexes comparable.
func (t Position) sameLife(o Position) bool { return t.Cluster == o.Cluster && t.Epoch == o.Epoch }

// mayConfirm reports whether a heartbeat at o can confirm a value at t, which may be zero.
func (t Position) mayConfirm(o Position) bool { return t.Cluster == "" || t.Cluster == o.Cluster }

// before reports whether t is older than o. Positions from different clusters are unordered.
func (t Position) before(o Position) bool {
	return t.Cluster == o.Cluster && (t.Epoch < o.Epoch || (t.Epoch == o.Epoch && t.Index < o.Index))
}

// raise sets t to o if o is newer or belongs to another cluster.
func (t *Position) raise(o Position) {
	if t.Cluster != o.Cluster || t.before(o) {
		*t = o
	}
}

// Ask is a request to start or stop a subscription.
type Ask struct {
	Subject Subject
	From    Position // position to resume from; zero requests the full content
	Whole   bool     // send the full content; From is only the minimum position the server must have reached
	Stop    bool     // end the subscription; all other fields except Subject are ignored
	Secret  string   // the ACL token of the subscription
	Seq     uint64   // echoed in events, to distinguish them from replies to an earlier Ask
	// Sum is a fingerprint of the subscriber's copy of the service, DNS zone or name index, or 0. Unlike From, it stays useful
	// after the server has restarted or lost changes, and after ACLs have changed.
	Sum uint64 `cbor:"NameSum,omitempty"`
	// Hurry asks a relay to reply immediately with Event.Unknown if it has no answer in memory. The subscription stays active.
	Hurry bool `cbor:",omitempty"`
	// Suspends promises that heartbeats do not confirm the service between the first and the last part of an update. They may then
	// overtake the parts; see session_transfer.go.
	Suspends bool `cbor:",omitempty"`

	Sums   []uint64 `cbor:",omitempty"` // for KindFull: the fingerprint of each bucket
	Server bool     `cbor:",omitempty"` // for KindFull: the subscriber is a server, to which FullLimits do not apply
	More   bool     `cbor:",omitempty"` // for KindFull: send the next chunk; all other fields except Seq are ignored
}

// Event is a message from server to subscriber, carrying changes to a subject or a heartbeat.
//
// A large event is sent in parts, of which only the last has a Position. The receiver applies the
// parts together once the last one arrives.
type Event struct {
	Subject   Subject
	Heartbeat bool          // confirms that all changes up to Position have been sent
	Seq       uint64        // Seq of the Ask that this event answers
	Position  Position      `cbor:"Token"` // the subscriber's position after this event
	LeaderAge time.Duration // time since the server heard from a leader; 0 on the leader
	Reset     bool          // the event carries the full content, replacing any earlier state
	Changes   []changefeed.Change
	Added     []uint64 // for KindIndex: hashes of added names
	Removed   []uint64 // for KindIndex: hashes of removed names
	End       string   // if set, why the subscription ended; one of the End constants
	// Refused is one of the Refused constants if a problem with an ACL token ended the subscription. With EndDenied, an empty value
	// means that the token is valid but may not read the subject. With EndUnavailable, the problem keeps this particular server
	// from serving the subject.
	Refused string `cbor:",omitempty"`
	// Delay is how long the event has waited in the connection, as far as the receiving Session can tell.
	Delay time.Duration `cbor:"-"`
	// Unknown is set if the relay has no answer in memory, in reply to Ask.Hurry, or for a name that the index of a far datacenter
	// lacks. The event has no content.
	Unknown bool `cbor:",omitempty"`
	// Filtered is set for KindZones if the token may not read all DNS zones, so that the list may be incomplete.
	Filtered bool `cbor:",omitempty"`
	// Full reports the state of a full copy. It is set only if Subject.Kind is KindFull.
	Full *Progress `cbor:",omitempty"`
	// Shared caches the encoded content for all subscribers that receive this event. It is nil if the
	// event is not shared.
	Shared *Encoding `cbor:"-"`
}

// Encoding caches an Event's encoded content. The first transport to need it fills it in.
type Encoding struct {
	once sync.Once
	data []byte
	err  error
}

// Bytes returns the cached content, calling encode on first use. If e is nil, it calls encode
// every time.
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
	RefusedOther = "other" // the subscriber's ACL token differs from the relay's
	// RefusedNarrow means that the token has too few rights for this relay, although another route may accept it. It is never sent
	// on the wire. A Source produces it by rewriting (EndDenied, RefusedOther) to (EndUnavailable, RefusedNarrow), so that the
	// mirror keeps its cached names.
	RefusedNarrow = "narrow"
)

// Session carries an agent's subscriptions for one datacenter to a single server. One goroutine
// may call Send while another calls Recv. Close may be called from any goroutine and unblocks
// both.
type Session interface {
	Send(Ask) error
	Recv() (Event, error)
	// Ping asks for a heartbeat now. It does nothing if the transport cannot ask.
	Ping() error
	Peer() Peer
	// Responsive reports whether the session uses a shared connection that still receives heartbeats. If so, the end of this
	// session does not imply that other sessions with the server have failed.
	Responsive() bool
	Close() error
}

// Peer describes the server at the other end of a Session. Fields that the transport cannot determine are zero.
type Peer struct {
	Description string        // human-readable
	Relayed     bool          // the server is a relay outside the subscribed datacenter
	Via         Via           // identifies the relay, if Relayed is set
	Limit       Detour        // longest relay chain that the relay itself may use for this session
	Handshake   time.Duration // how long the server took to accept the session
	NoQueries   bool          // the server does not know KindQueries
	// Trip is the round trip to a server of a remote datacenter. It is nil for any other.
	Trip *roundtrip.Estimate
	// Others returns the other servers that can serve the datacenter, the most promising first. Optional.
	Others func() []Opener
	// Shortcuts returns the servers of the datacenter that are nearer than this relay, and seem to be reachable. Optional.
	Shortcuts func() []Opener
}

// Opener opens a session at one particular server.
type Opener func(context.Context) (Session, error)

// Source opens sessions. After a session fails, it should pick a different server for the next
// one. A session ends when its context is done.
type Source interface {
	Session(ctx context.Context, datacenter string) (Session, error)
}

// ErrRemoved is the error with which a server refuses a session for a removed datacenter. It is a bare fault kind, because only an
// error's kind crosses the network. fault.NotFound would be ambiguous, because a newly started server returns it for a datacenter
// that it has not discovered yet.
const ErrRemoved = fault.Conflict

// LaterError indicates that a server cannot accept a session now and the caller should retry.
type LaterError struct {
	Err   error
	After time.Duration // how long the subscriber should wait
}

func (e *LaterError) Error() string { return e.Err.Error() }
func (e *LaterError) Unwrap() error { return e.Err }

// validChange reports whether every pointer that readers dereference is non-nil in c, which may come
// from another process.
func validChange(c changefeed.Change) bool {
	switch c.Op {
	case changefeed.NodeSet, changefeed.NodeGone:
		return c.Node != nil
	case changefeed.ResolverSet, changefeed.ResolverGone:
		return c.Resolver != nil && !slices.Contains(c.Resolver.Drains, nil)
	case changefeed.MeshSet, changefeed.MeshGone:
		return c.Mesh != nil && (c.Mesh.Resolver == nil || !slices.Contains(c.Mesh.Resolver.Drains, nil))
	case changefeed.DocumentSet, changefeed.DocumentGone:
		return documentSubject(c.Document).Valid()
	case changefeed.ZonePatch:
		return c.Patch.Valid()
	case changefeed.InstanceSet, changefeed.InstanceGone:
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
