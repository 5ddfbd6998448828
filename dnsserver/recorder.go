package dnsserver

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/zone"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

// recorder is a zone.Source that records which data an answer is made from.
type recorder struct {
	zone.Source
	f          *fast
	mu         sync.Mutex // the zone may run lookups concurrently
	own        string     // name of the local datacenter
	validity   fastpath.Validity
	lookups    int  // number of lookups made for the answer
	found      bool // the service, node or address exists
	unpackable bool // the answer cannot be packed
	shuffled   int  // number of instances passed to shuffle
}

// shuffle counts the instances and keeps their order.
func (r *recorder) shuffle(n int, _ func(i, j int)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shuffled += n
}

func (r *recorder) begin(dc string, s view.Subject) {
	number, ok := r.f.datacenterID(dc)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookups++
	if !ok || r.lookups > 1 {
		r.unpackable = true
		return
	}
	r.validity.Datacenter = number
	r.validity.Slot, r.validity.Version = r.f.versions.Of(dc, uint8(s.Kind), s.Name)
	if touch := r.f.source.Validity(dc).Touch; touch > 0 {
		r.validity.Expires = time.Now().Add(touch).Unix()
	}
}

func (r *recorder) end(found bool, st view.State, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.validity.Session, r.found = st.Session, found
	if err != nil || st.Stale || st.Session == 0 {
		r.unpackable = true
	}
}

// Service implements zone.Source.
func (r *recorder) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	r.begin(r.canonical(dc), view.Subject{Kind: view.KindService, Name: catalog.Fold(name)})
	v, st, err := r.Source.Service(ctx, dc, name)
	r.end(v != nil, st, err)
	return v, st, err
}

// Endpoints implements zone.Source.
func (r *recorder) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	r.begin(r.canonical(dc), view.EndpointsSubject(service))
	v, st, err := r.Source.Endpoints(ctx, dc, service)
	r.end(v != nil, st, err)
	return v, st, err
}

// Node implements zone.Source.
func (r *recorder) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	r.begin(r.canonical(dc), view.Subject{Kind: view.KindNode, Name: catalog.Fold(name)})
	v, st, err := r.Source.Node(ctx, dc, name)
	r.end(v != nil, st, err)
	return v, st, err
}

// Address implements zone.Source.
func (r *recorder) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	r.begin(r.canonical(dc), view.AddressSubject(a))
	v, st, err := r.Source.Address(ctx, dc, a)
	r.end(v != nil, st, err)
	return v, st, err
}

// canonical returns "" if dc is the local datacenter, as the fast path expects, and dc otherwise.
func (r *recorder) canonical(dc string) string {
	if catalog.EqualFold(dc, r.own) {
		return ""
	}
	return dc
}
