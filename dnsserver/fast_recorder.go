package dnsserver

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/view"
)

// recorder is an authdns.Source that records which data an answer depends on.
type recorder struct {
	authdns.Source
	f        *fast
	own      string           // name of the local datacenter
	listing  *datacenterCache // cached list of datacenters; nil if missing or expired
	inReader bool             // see packer.inReader

	mu        sync.Mutex // the zone may run lookups concurrently
	seen      []pendingDependency
	serials   []pendingDependency // serials of the DNS zones read; used if any zone change affects the answer
	lasts     time.Duration       // shortest remaining lifetime of any lookup result
	lookups   int                 // number of names looked up
	instances int                 // number of instances that the lookups have found
	nodes     int                 // number of node lookups
	found     bool                // at least one lookup found a service, node or address
	listed    bool                // the answer depends on the list of datacenters
	waited    bool                // the lookup of a service has failed with view.ErrWouldWait
	unusable  bool                // do not pack: a non-service lookup would wait, or a dependency cannot be tracked
}

// pendingDependency is a dependency whose datacenter has no index in fast.datacenters yet. Indexes are assigned only when an answer
// is packed, so that queries for made-up datacenters cannot exhaust them.
type pendingDependency struct {
	fastpath.Dependency
	datacenter string
}

func (s *Server) newRecorder(live *live, clock time.Duration) *recorder {
	return &recorder{Source: s.deps.Source, f: s.fast, own: live.cfg.Datacenter, listing: s.fast.listed(clock), lasts: view.Forever}
}

// unnamed is the placeholder subject for dependencies that are not tied to a name, such as a datacenter's state. Views never report
// changes to it.
var unnamed = view.Subject{Kind: view.KindIndex}

// record runs a lookup and notes what its result depends on.
func record[T any](r *recorder, dc string, s view.Subject, lookup func() (*T, view.State, error)) (*T, view.State, error) {
	if catalog.EqualFold(dc, r.own) {
		dc = ""
	}
	if r.inReader && dc != "" { // each lookup in a remote datacenter takes the lock of its mirror
		return nil, view.State{}, r.giveUp()
	}
	d := pendingDependency{datacenter: dc}
	d.Slot, d.Version = r.f.versions.Of(catalog.Fold(dc), uint8(s.Kind), s.Name)
	before := r.f.source.Validity(dc)
	v, st, err := lookup()
	after := r.f.source.Validity(dc)
	d.Absent = v == nil && s != unnamed
	d.Stamp = before.Stamp(d.Absent)

	r.mu.Lock()
	defer r.mu.Unlock()
	if s != unnamed && s != view.ServiceSubject(catalog.AllServices) {
		// The wildcard traffic policy "*" is excluded from these counts, because it is found even for a made-up name.
		r.lookups++
		r.found = r.found || v != nil
	}
	if s.Kind == view.KindNode {
		r.nodes++
	}
	if errors.Is(err, view.ErrWouldWait) {
		// The answer is packed only if it does not depend on this lookup.
		r.waited, r.unusable = true, r.unusable || r.inReader || s.Kind != view.KindService
		return v, st, err
	}
	r.lasts = min(r.lasts, after.Lasts(st, err))
	if !slices.Contains(r.seen, d) {
		r.seen = append(r.seen, d)
	}
	return v, st, err
}

// giveUp marks the answer as unpackable, and returns the error for the lookup that caused it.
func (r *recorder) giveUp() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unusable = true
	return view.ErrWouldWait
}

// sized returns the result of a lookup, or an error if the answer becomes too large for a UDP reader to pack.
func (r *recorder) sized(s *view.Service, st view.State, err error) (*view.Service, view.State, error) {
	if !r.inReader || s == nil {
		return s, st, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.instances += len(s.Instances); r.instances > maxReaderInstances {
		return nil, st, view.ErrWouldWait
	}
	return s, st, err
}

func (r *recorder) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	return record(r, dc, view.Subject{Kind: view.KindService, Name: catalog.Fold(name)}, func() (*view.Service, view.State, error) {
		return r.sized(r.Source.Service(ctx, dc, name))
	})
}

func (r *recorder) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	return record(r, dc, view.EndpointsSubject(service), func() (*view.Service, view.State, error) {
		return r.sized(r.Source.Endpoints(ctx, dc, service))
	})
}

func (r *recorder) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	return record(r, dc, view.Subject{Kind: view.KindNode, Name: catalog.Fold(name)}, func() (*view.Node, view.State, error) {
		return r.Source.Node(ctx, dc, name)
	})
}

func (r *recorder) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	return record(r, dc, view.AddressSubject(a), func() (*view.Address, view.State, error) { return r.Source.Address(ctx, dc, a) })
}

func (r *recorder) State(ctx context.Context, dc string) (view.State, error) {
	_, st, err := record(r, dc, unnamed, func() (*struct{}, view.State, error) {
		st, err := r.Source.State(ctx, dc)
		return nil, st, err
	})
	return st, err
}

// Below marks the answer as unpackable, because no dependency can track this lookup.
func (r *recorder) Below(ctx context.Context, dc, name string) bool {
	r.mu.Lock()
	r.unusable = true
	r.mu.Unlock()
	return !r.inReader && r.Source.Below(ctx, dc, name)
}

// datacenters returns the cached list of datacenters and records that the answer depends on it. It serves as
// authdns.Options.Datacenters.
func (r *recorder) datacenters(context.Context) roster.List {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.listed = true
	if r.listing == nil {
		r.unusable = true
		return roster.List{}
	}
	return r.listing.List
}

// validity returns the answer's dependencies and expiry time. began is the time just before the answer's first lookup. validity
// reports false if the fast path's list of datacenters is full.
func (r *recorder) validity(began time.Duration) (v fastpath.Validity, ok bool) {
	v.Expires = began + min(r.lasts, view.Forever-began)
	for _, d := range r.seen {
		if d.Source, ok = r.f.datacenterID(d.datacenter); !ok {
			return v, false
		}
		v.Dependencies = append(v.Dependencies, d.Dependency)
	}
	if r.listed {
		d := fastpath.Dependency{Source: listSource, Stamp: r.listing.stamp}
		d.Slot, d.Version = r.f.versions.Of("", uint8(unnamed.Kind), unnamed.Name)
		v.Dependencies = append(v.Dependencies, d)
	}
	return v, true
}
