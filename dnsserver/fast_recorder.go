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
	"consul.internal/view"
)

// recorder is a authdns.Source that records which data an answer is made from.
type recorder struct {
	authdns.Source
	f       *fast
	own     string   // name of the local datacenter
	listing *listing // nil if there is no recent one

	mu       sync.Mutex // the zone may run lookups concurrently
	seen     []pendingDependency
	serials  []pendingDependency // of the DNS zones that were read; see authdns.Own.BySerial
	lasts    time.Duration       // how long all results last
	lookups  int                 // number of names looked up
	nodes    int                 // number of nodes among them
	found    bool                // a service, node or address exists
	listed   bool                // the zone has asked for the list of datacenters
	waited   bool                // the lookup of a service has failed with view.ErrWouldWait
	unusable bool                // another lookup has, or has no dependency that could describe it
}

// pendingDependency is a dependency whose datacenter has no index yet. Only answers that exist get one, so that queries for
// made-up datacenters cannot use them up.
type pendingDependency struct {
	fastpath.Dependency
	datacenter string
}

func (s *Server) newRecorder(live *live, clock time.Duration) *recorder {
	return &recorder{Source: s.deps.Source, f: s.fast, own: live.cfg.Datacenter, listing: s.fast.listed(clock), lasts: view.Forever}
}

// unnamed is the subject of a dependency that has no name. No change of it is reported.
var unnamed = view.Subject{Kind: view.KindIndex}

// record runs a lookup and notes what its result depends on.
func record[T any](r *recorder, dc string, s view.Subject, lookup func() (*T, view.State, error)) (*T, view.State, error) {
	if catalog.EqualFold(dc, r.own) {
		dc = ""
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
	if s != unnamed && s != view.ServiceSubject(catalog.AllServices) { // the policy "*" is there for any made-up name
		r.lookups++
		r.found = r.found || v != nil
	}
	if s.Kind == view.KindNode {
		r.nodes++
	}
	if errors.Is(err, view.ErrWouldWait) {
		// The answer is packed only if it does not depend on this lookup.
		r.waited, r.unusable = true, r.unusable || s.Kind != view.KindService
		return v, st, err
	}
	r.lasts = min(r.lasts, after.Lasts(st, err))
	if !slices.Contains(r.seen, d) {
		r.seen = append(r.seen, d)
	}
	return v, st, err
}

// Service implements authdns.Source.
func (r *recorder) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	return record(r, dc, view.Subject{Kind: view.KindService, Name: catalog.Fold(name)}, func() (*view.Service, view.State, error) {
		return r.Source.Service(ctx, dc, name)
	})
}

// Endpoints implements authdns.Source.
func (r *recorder) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	return record(r, dc, view.EndpointsSubject(service), func() (*view.Service, view.State, error) {
		return r.Source.Endpoints(ctx, dc, service)
	})
}

// Node implements authdns.Source.
func (r *recorder) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	return record(r, dc, view.Subject{Kind: view.KindNode, Name: catalog.Fold(name)}, func() (*view.Node, view.State, error) {
		return r.Source.Node(ctx, dc, name)
	})
}

// Address implements authdns.Source.
func (r *recorder) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	return record(r, dc, view.AddressSubject(a), func() (*view.Address, view.State, error) { return r.Source.Address(ctx, dc, a) })
}

// State implements authdns.Source.
func (r *recorder) State(ctx context.Context, dc string) (view.State, error) {
	_, st, err := record(r, dc, unnamed, func() (*struct{}, view.State, error) {
		st, err := r.Source.State(ctx, dc)
		return nil, st, err
	})
	return st, err
}

// Below implements authdns.Source.
func (r *recorder) Below(ctx context.Context, dc, name string) bool {
	r.mu.Lock()
	r.unusable = true
	r.mu.Unlock()
	return r.Source.Below(ctx, dc, name)
}

// datacenters is authdns.Options.Datacenters.
func (r *recorder) datacenters() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.listed = true
	if r.listing == nil {
		r.unusable = true
		return nil
	}
	return r.listing.names
}

// joining is authdns.Options.Joining.
func (r *recorder) joining() bool { return r.listing != nil && r.listing.joining }

// validity returns what the answer depends on, given the time before its first lookup. It reports false if the fast path
// has no index left for a datacenter.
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
