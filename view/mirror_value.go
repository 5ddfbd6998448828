package view

import (
	"reflect"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// content holds the data of one Subject. At most one field is set. Unchanged content keeps its pointer.
type content struct {
	service  *Service // also for endpoints
	node     *Node
	address  *Address
	document *changefeed.Document
}

// value is the latest content of a subject. It is immutable.
type value struct {
	content
	position Position
	changed  uint64         // index of the last change known to this mirror
	version  uint64         // Record.Version; see mirror_version.go
	asOf     time.Time      // when the value was last known to be current, by MirrorDeps.Clock
	learned  time.Time      // Record.Learned, if the value is from disk
	session  *serverSession // session that keeps the value current, or nil
	earlier  *heartbeat     // the session's last heartbeat before this value arrived, or nil
	kept     bool           // another cluster has answered that it lacks this content; see keptNames.keep
}

// newValue returns an empty value at position t. session is the session that delivered the value, or nil.
func newValue(t Position, session *serverSession, asOf time.Time) *value {
	v := &value{position: t, changed: t.Index, version: t.Index, asOf: asOf, session: session}
	v.earlier = v.beat()
	return v
}

// follows reports whether b has a later time or a newer position than earlier, which may be nil.
func (b *heartbeat) follows(earlier *heartbeat) bool {
	return earlier == nil || b.asOf.After(earlier.asOf) || earlier.position.before(b.position)
}

// beat returns the latest heartbeat that confirms v, or nil. Heartbeats from another cluster do not count. Heartbeats received
// before v do not count either: a disconnected relay sends last known answers, which may be older than its last heartbeat.
func (v *value) beat() *heartbeat {
	if v.session == nil {
		return nil
	}
	if b := v.session.beat.Load(); b != nil && b.follows(v.earlier) && v.position.mayConfirm(b.position) {
		return b
	}
	return nil
}

// absent reports whether the name does not exist.
func (v *value) absent() bool { return v.content == content{} }

// state reports how fresh v is at now, which must come from MirrorDeps.Clock. The last heartbeat of v's session counts as a
// confirmation, even after that session has ended.
func (v *value) state(now time.Time, limit time.Duration) State {
	age := max(0, now.Sub(v.confirmed()))
	if !v.learned.IsZero() { // the wall clock may have been behind when the agent loaded v
		age = max(age, time.Since(v.learned))
	}
	st := State{Index: v.position.Index, Cluster: v.position.Cluster, Age: age, Stale: age > limit}
	if v.absent() {
		st.Vanished = v.changed
	}
	if v.session != nil {
		st.Session, st.From = v.session.id, v.session.peer
	}
	if b := v.beat(); b != nil && (v.position == (Position{}) || b.position.sameLife(v.position)) {
		st.Index = max(st.Index, b.position.Index)
	}
	return st
}

// confirmed returns when v was last known to be current.
func (v *value) confirmed() time.Time {
	if b := v.beat(); b != nil {
		return later(v.asOf, b.asOf)
	}
	return v.asOf
}

// lastKnown returns a new value with v's position and age, but no content and no session.
func (v *value) lastKnown() *value {
	known := newValue(v.resume(), nil, v.confirmed())
	known.learned = v.learned
	return known
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// resume returns the position from which a subscription can continue.
func (v *value) resume() Position {
	if v == nil {
		return Position{}
	}
	t := v.position
	if b := v.beat(); b != nil && b.position.sameLife(t) {
		t.Index = max(t.Index, b.position.Index)
	}
	return t
}

// next returns the result of applying e to v. Unchanged content keeps its pointer, so that
// readers can detect changes by comparing pointers.
func (v *value) next(e *Event, session *serverSession, asOf time.Time) *value {
	now := newValue(e.Position, session, asOf)
	if v == nil {
		v = &value{changed: e.Position.Index}
	}
	if !e.Reset && len(e.Changes) == 0 {
		now.content, now.changed, now.version = v.content, v.changed, v.version
		return now
	}
	switch e.Subject.Kind {
	case KindService, KindEndpoints:
		now.service = v.service.next(e)
	case KindNode:
		for _, c := range e.Changes {
			now.node = nil
			if c.Op == changefeed.NodeSet {
				now.node = &Node{Node: c.Node, Index: e.Position.Index}
			}
		}
		if now.node != nil && v.node != nil && reflect.DeepEqual(now.node.Node, v.node.Node) {
			now.node = v.node
		}
	case KindAddress:
		was := v.address
		if was == nil {
			was = &Address{}
		}
		a := &Address{
			Nodes:    nextList(was.Nodes, e, func(c changefeed.Change) *catalog.Node { return c.Node }, nodeKey),
			Services: nextList(was.Services, e, instanceOf, instanceKey),
		}
		if slices.Equal(a.Nodes, was.Nodes) && slices.Equal(a.Services, was.Services) {
			a = v.address
		}
		if a != nil && len(a.Nodes)+len(a.Services) > 0 {
			now.address = a
		}
	default:
		now.document = nextDocument(v.document, e)
	}
	if now.content == v.content {
		now.changed = v.changed
	}
	if now.position.sameLife(v.position) && now.sameButOutput(v.content) {
		now.version = v.version
	}
	return now
}

// nextList returns the result of applying e to a list. Unchanged members keep their pointers.
func nextList[T any](old []*T, e *Event, of func(changefeed.Change) *T, keyOf func(*T) key) []*T {
	known := make(map[key]*T, len(old))
	if e.Reset {
		for _, t := range old {
			known[keyOf(t)] = t
		}
		old = nil
	}
	ed := edits[T]{}
	for _, c := range e.Changes {
		t := of(c)
		if t == nil {
			continue
		}
		k := keyOf(t)
		if c.Op != changefeed.InstanceSet && c.Op != changefeed.NodeSet {
			ed[k] = nil
			continue
		}
		if was := known[k]; was != nil && (was == t || reflect.DeepEqual(was, t)) {
			t = was
		}
		ed[k] = t
	}
	return merge(old, ed, keyOf)
}

// changes returns the changes needed to build v's content from scratch.
func (v *value) changes() []changefeed.Change {
	switch {
	case v.service != nil:
		return v.service.changes()
	case v.node != nil:
		return []changefeed.Change{{Op: changefeed.NodeSet, Node: v.node.Node}}
	case v.document != nil:
		return documentChanges(v.document)
	default:
		return v.address.changes()
	}
}

// weight estimates the memory used by v, in bytes.
func (v *value) weight() int {
	const overhead = 512 // the entry, its name and its map entries
	n := overhead
	for _, c := range v.changes() {
		n += weigh(c)
	}
	return n
}
