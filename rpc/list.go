package rpc

import (
	"context"
	"reflect"
	"slices"

	"consul.internal/internal/memory"
)

// Listing is a reply that consists of one list, which can be long. Such a reply travels in parts, and an agent can pass on the first
// parts before the others have arrived.
type Listing interface{ List() List }

// List is the list of a Listing.
type List interface {
	Len() int
	At(i int) any
	// Take empties the list of the reply, and returns what it held.
	Take() List
	// Append adds the items that decode stores in a slice of the list's type.
	Append(decode func(into any) error) error
	// Add adds the items of a list of the same type.
	Add(other List)
	// Copy returns a new list with the items from first up to next.
	Copy(first, next int) List
	// Has reports whether the items of other follow from first on. It compares pointers.
	Has(first int, other List) bool
}

// SharedList returns the list of a reply if nobody modifies its items, and otherwise nil.
func SharedList(reply any) List {
	l, isList := reply.(Listing)
	if _, isBuiltAnew := reply.(*InventoryReply); !isList || isBuiltAnew {
		return nil
	}
	return l.List()
}

type list[T comparable] struct{ items *[]T }

func listOf[T comparable](items *[]T) List { return list[T]{items} }

func (l list[T]) Len() int     { return len(*l.items) }
func (l list[T]) At(i int) any { return (*l.items)[i] }

func (l list[T]) Take() List {
	taken := *l.items
	*l.items = nil
	return list[T]{&taken}
}

func (l list[T]) Append(decode func(into any) error) error {
	var more []T
	err := decode(&more)
	*l.items = append(*l.items, more...)
	return err
}

func (l list[T]) Add(other List) { *l.items = append(*l.items, *other.(list[T]).items...) }

func (l list[T]) Copy(first, next int) List {
	return list[T]{new(slices.Clone((*l.items)[first:next]))}
}

func (l list[T]) Has(first int, other List) bool {
	part, ok := other.(list[T])
	return ok && first+part.Len() <= l.Len() && slices.Equal((*l.items)[first:first+part.Len()], *part.items)
}

func (r *NodesReply) List() List     { return listOf(&r.Nodes) }
func (r *InstancesReply) List() List { return listOf(&r.Instances) }
func (r *InventoryReply) List() List { return listOf(&r.Nodes) }
func (r *ChecksReply) List() List    { return listOf(&r.Checks) }
func (r *EntriesReply) List() List   { return listOf(&r.Entries) }
func (r *KeyNamesReply) List() List  { return listOf(&r.Names) }
func (r *SessionsReply) List() List  { return listOf(&r.Sessions) }

// Outlet is where a request sends the reply of a call. With an Outlet, a long list need not be in memory as a whole.
//
// A Caller that reads or changes a Listing after a call with the same reply must use Amending, or it would miss the parts that have
// been passed on.
type Outlet struct {
	Reply any // the out argument of the call; other calls ignore the Outlet
	// OnlySmall is set if the request's own caller has no memory for a large reply yet.
	OnlySmall bool
	// Pass sends on the items that Reply holds at present. From its first call on, the call is not retried, and all further items go
	// through Pass. watch guards each step that waits for the reader; see memory.Share.Watch.
	Pass func(watch Watch) error
}

// Watch calls evict if the reader has to give way before stop is called.
type Watch func(evict func()) (stop func())

type outletKey struct{}

// WithOutlet returns a context whose call for o.Reply may use o.
func WithOutlet(ctx context.Context, o *Outlet) context.Context {
	return context.WithValue(ctx, outletKey{}, o)
}

// OutletFor returns the Outlet for a reply, or nil.
func OutletFor(ctx context.Context, reply any) *Outlet {
	if o, ok := ctx.Value(outletKey{}).(*Outlet); ok && o.Reply == reply {
		return o
	}
	return nil
}

// Amending returns a context in which amend runs before any part of reply is passed on.
func Amending(ctx context.Context, reply any, amend func()) context.Context {
	o := OutletFor(ctx, reply)
	if o == nil {
		return ctx
	}
	return WithOutlet(ctx, &Outlet{Reply: reply, OnlySmall: o.OnlySmall, Pass: func(watch Watch) error {
		amend()
		return o.Pass(watch)
	}})
}

// itemBytes is about the memory of a list's item beyond the records that it shares with the state.
const itemBytes = 64

// ShareOf returns the memory that an agent needs to send a list from its own state.
func ShareOf(l List) int { return memory.PartsShare + itemBytes*l.Len() }

// Reread drops the result of a read for lack of memory, and repeats the read through call. A blocking query has waited already, and
// does not wait again. It keeps at least the index of out, which may reflect a change of the token's rules that ended the wait.
func Reread(ctx context.Context, in, out any, call func(ctx context.Context, in any) error) error {
	after, meta, dropped := ReadOf(in).MinIndex, MetaOf(out), uint64(0)
	if meta != nil && after > 0 {
		dropped = meta.Index
	}
	reflect.ValueOf(out).Elem().SetZero()
	clone := WithToken(in, TokenOf(in))
	ReadOf(clone).MinIndex = 0
	amend := func() {
		if meta != nil {
			meta.Index = max(meta.Index, dropped)
			meta.NotModified = after > 0 && meta.Index <= after
		}
	}
	defer amend()
	return call(Amending(ctx, out, amend), clone)
}
