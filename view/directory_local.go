package view

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// ErrNotReady is returned when a name is not found but may still exist, because the catalog has
// not been loaded yet.
var ErrNotReady = fault.Newf(fault.Unavailable, "the catalog of this datacenter has not been loaded yet; try again shortly")

// ErrNoRights is returned while the permissions of the agent's DNS token are unknown.
var ErrNoRights = fault.Newf(fault.Unavailable,
	"the rights of this agent's DNS token are not known yet; DNS answers resume when a server has resolved the token")

// State describes how up to date an answer is.
type State struct {
	Index   uint64        // the answer reflects all changes up to this index
	Cluster string        // the raft cluster of Index; only a Mirror sets it
	Stale   bool          // the view has lost its source, so the answer may be outdated
	Age     time.Duration // time since the answer was last confirmed
	// Vanished is set by a Mirror for a name that does not exist. If the name has existed, it was removed at this index or earlier.
	Vanished uint64
	// Session identifies the session that keeps the answer current (see Validity), or is 0 if there
	// is none.
	Session uint64
	From    string // human-readable description of the server that supplied the answer
	// Lost reports whether failover skips the remote datacenter, and LastCurrent is when its data were last current. Both come from
	// steer.Verdict, and are set even if the lookup fails.
	Lost        bool
	LastCurrent time.Time
}

// Local answers lookups for the local datacenter from a Directory. Its methods never block; they
// take a context only to match Mirror.
//
// Looking up a nonexistent name returns nil and no error. Lookups in any other datacenter fail
// with fault.NotFound. Until the directory is ready, names that are not loaded yet fail with
// ErrNotReady.
type Local struct {
	datacenter string
	dir        *Directory
	age        func() time.Duration
	staleAfter time.Duration
	filter     *atomic.Pointer[localFilter] // nil allows all names
	listed     atomic.Pointer[readableZones]
	lost       LostToken
}

// localFilter holds a Local's filter, or the error that all lookups return. Each new localFilter
// gets a new session ID, which invalidates cached answers.
type localFilter struct {
	filter  Filter
	err     error
	session uint64
}

func NewLocal(datacenter string, dir *Directory) *Local {
	return &Local{datacenter: datacenter, dir: dir, age: func() time.Duration { return 0 }}
}

// Aging makes l mark answers as stale whenever age() exceeds the given threshold, and returns l.
// The age function reports the time since the directory's content was last confirmed.
func (l *Local) Aging(age func() time.Duration, after time.Duration) *Local {
	l.age, l.staleAfter = age, after
	return l
}

// Filtered makes all lookups fail with ErrNoRights until SetFilter is called. It
// returns l.
func (l *Local) Filtered() *Local {
	l.filter = &atomic.Pointer[localFilter]{}
	l.filter.Store(&localFilter{err: ErrNoRights, session: localSession})
	return l
}

// SetFilter restricts the names that l returns and invalidates cached answers. Filtered must have
// been called first. A non-nil err, which should match ErrNoRights, makes all lookups fail.
func (l *Local) SetFilter(filter Filter, err error) {
	old := l.filter.Load()
	if err == nil && old.err == nil && filter.Rules == old.filter.Rules {
		return
	}
	l.filter.Store(&localFilter{filter, err, old.session + 1})
}

// currentFilter returns the active filter, which allows everything if l is unfiltered.
func (l *Local) currentFilter() localFilter {
	if l.filter == nil {
		return localFilter{session: localSession}
	}
	return *l.filter.Load()
}

// Service looks up a service by name. An empty datacenter means the local one.
func (l *Local) Service(_ context.Context, datacenter, name string) (*Service, State, error) {
	return answer(l, datacenter, l.dir.Service, name, (*Filter).service)
}

// Node looks up a node by name. An empty datacenter means the local one.
func (l *Local) Node(_ context.Context, datacenter, name string) (*Node, State, error) {
	return answer(l, datacenter, l.dir.Node, name, (*Filter).node)
}

// Address returns the nodes and instances that use the given IP address.
func (l *Local) Address(_ context.Context, datacenter string, a netip.Addr) (*Address, State, error) {
	return answer(l, datacenter, l.dir.Address, a, (*Filter).address)
}

func answer[K, V any](l *Local, datacenter string, lookup func(K) *V, key K, apply func(*Filter, *V) *V) (*V, State, error) {
	lf := l.currentFilter()
	st, err := l.state(datacenter, lf.session)
	if err != nil && !errors.Is(err, ErrNotReady) {
		return nil, st, err
	}
	if lf.err != nil {
		st.Session = 0
		return nil, st, lf.err
	}
	v := apply(&lf.filter, lookup(key))
	if v != nil {
		err = nil
	}
	return v, st, err
}

// State returns how up to date the datacenter's answers are.
func (l *Local) State(_ context.Context, datacenter string) (State, error) {
	return l.state(datacenter, l.currentFilter().session)
}

func (l *Local) state(datacenter string, session uint64) (State, error) {
	if !l.own(datacenter) {
		return State{}, fault.Newf(fault.NotFound,
			"no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", datacenter)
	}
	st := State{Index: l.dir.Index(), Age: l.age(), From: "this server's catalog"}
	if st.Stale = st.Age > l.staleAfter; !st.Stale {
		st.Session = session
	}
	if !l.dir.Ready() {
		// The log is still being replayed, so names may be outdated.
		st.Session, st.Stale = 0, true
		return st, ErrNotReady
	}
	return st, nil
}

func (l *Local) own(datacenter string) bool {
	return datacenter == "" || catalog.EqualFold(datacenter, l.datacenter)
}
