package view

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"consul.internal/catalog"
	"consul.internal/internal/fault"
)

// ErrNotReady is the error for a missing name before the catalog is loaded: the name
// may exist.
var ErrNotReady = fault.Newf(fault.Unavailable, "the catalog of this datacenter has not been loaded yet; try again shortly")

// ErrNoRights is the error while the rights of the agent's DNS token are not known.
var ErrNoRights = fault.Newf(fault.Unavailable, "the rights of this agent's DNS token are not known yet; DNS answers resume when a server has resolved the token")

// State describes how up to date an answer is.
type State struct {
	Index uint64        // the answer has all changes up to this index
	Stale bool          // the view has lost its source, so the answer may be outdated
	Age   time.Duration // time since the answer was last confirmed
	// Session is the session that keeps the answer up to date (see Validity); 0 if none
	// does.
	Session uint64
	From    string // describes the server of that session, for users
}

// Local answers lookups for the agent's own datacenter from a Directory. Its methods
// never wait; they have a context because those of Mirror do.
//
// A missing name is a nil value without an error. The error for another datacenter is
// fault.NotFound. Before the directory is ready, names that it has are returned, and
// the error for others is ErrNotReady.
type Local struct {
	datacenter string
	dir        *Directory
	age        func() time.Duration
	staleAfter time.Duration
	filter     *atomic.Pointer[localFilter] // nil allows all names
}

// localFilter is the filter of a Local, or the error of all lookups. Each one has
// another session.
type localFilter struct {
	filter  Filter
	err     error
	session uint64
}

// NewLocal returns a Local for the datacenter of dir.
func NewLocal(datacenter string, dir *Directory) *Local {
	return &Local{datacenter: datacenter, dir: dir, age: func() time.Duration { return 0 }}
}

// Aging marks answers as stale while age returns more than after. age is the time since
// the directory's content was last confirmed. It returns l.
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

// SetFilter sets the names that a Local returns after Filtered was called. With an
// error, which should be an ErrNoRights, all lookups fail with it. Cached answers
// become invalid.
func (l *Local) SetFilter(filter Filter, err error) {
	old := l.filter.Load()
	if err == nil && old.err == nil && filter.Rules == old.filter.Rules {
		return
	}
	l.filter.Store(&localFilter{filter, err, old.session + 1})
}

// currentFilter returns the present filter.
func (l *Local) currentFilter() localFilter {
	if l.filter == nil {
		return localFilter{session: localSession}
	}
	return *l.filter.Load()
}

// Service returns a service; an empty datacenter is the agent's own.
func (l *Local) Service(_ context.Context, datacenter, name string) (*Service, State, error) {
	return answer(l, datacenter, l.dir.Service, name, (*Filter).service)
}

// Node returns a node; an empty datacenter is the agent's own.
func (l *Local) Node(_ context.Context, datacenter, name string) (*Node, State, error) {
	return answer(l, datacenter, l.dir.Node, name, (*Filter).node)
}

// Address returns the nodes and instances with an IP address.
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
		return State{}, fault.Newf(fault.NotFound, "no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", datacenter)
	}
	st := State{Index: l.dir.Index(), Age: l.age(), From: "the own state of this server"}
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
