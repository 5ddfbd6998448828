package tablecopy

import (
	"fmt"
	"iter"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/acl"
	"consul.internal/model/configentry"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store/state"
)

// Kind describes the objects of one replicated table.
type Kind[T any] struct {
	table func(*state.State) state.Table[T]
	// content returns bytes that differ between any two objects or versions. Peers compare their hashes, so they must not change.
	content func(*T) []byte

	// The following are optional.
	local   func(*T) bool // the object stays in its datacenter
	private func(*T) bool // a branch does not get the object
	expired func(*T, time.Time) bool
}

// Tokens returns the kind of global tokens.
func Tokens() Kind[acl.Token] {
	return Kind[acl.Token]{
		table: (*state.State).TokenTable, content: func(t *acl.Token) []byte { return append([]byte(t.SecretID), t.Hash...) },
		local: func(t *acl.Token) bool { return t.Local }, expired: (*acl.Token).Expired,
	}
}

// Policies returns the kind of ACL policies.
func Policies() Kind[acl.Policy] {
	return Kind[acl.Policy]{table: (*state.State).PolicyTable, content: func(p *acl.Policy) []byte { return append([]byte(p.ID), p.Hash...) }}
}

// Roles returns the kind of roles.
func Roles() Kind[acl.Role] {
	return Kind[acl.Role]{table: (*state.State).RoleTable, content: func(r *acl.Role) []byte { return append([]byte(r.ID), r.Hash...) }}
}

// Entries returns the kind of config entries.
func Entries() Kind[configentry.Entry] {
	return Kind[configentry.Entry]{
		table: (*state.State).EntryTable, content: func(e *configentry.Entry) []byte { return fmt.Append(nil, e.Sum(), e.Active) },
		private: func(e *configentry.Entry) bool { return e.Kind == configentry.KindInlineCertificate },
	}
}

// global reports whether o, which may be nil, belongs to all datacenters.
func (k Kind[T]) global(o *T) bool { return o != nil && (k.local == nil || !k.local(o)) }

// valid reports whether o is global, and has not expired at the given time.
func (k Kind[T]) valid(o *T, at time.Time) bool {
	return k.global(o) && (k.expired == nil || !k.expired(o, at))
}

// sum adds up the hashes of the objects that are valid at the horizon.
func (k Kind[T]) sum(objects iter.Seq[*T], horizon time.Time) (sums rpc.CopySums) {
	for o := range objects {
		switch {
		case !k.valid(o, horizon):
		case k.private != nil && k.private(o):
			sums.Private += uint64(promotion.SumOf(k.content(o)))
		default:
			sums.Public += uint64(promotion.SumOf(k.content(o)))
		}
	}
	return sums
}

// Size returns the number of bytes that an object takes in a reply or a log entry.
func Size[T any](object T) int {
	encoded, _ := cbor.Marshal(object) // an object that cannot be encoded fails in the message that carries it
	return len(encoded)
}
