package authdns

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// Values of Lookup.Kind.
const (
	LookupService = "service"
	LookupNode    = "node"
	LookupZone    = "DNS zone"
)

// Lookup records one call to a Source made while building an answer.
type Lookup struct {
	Kind       string
	Datacenter string
	Name       string
	Subject    string `json:"-"` // the name that ACL rules are checked against
	Source     string // how the data is kept up to date
	Index      uint64
	Stale      bool
	AgeMillis  int64 // time since the data was last confirmed; 0 means it is current
	Error      string
}

// Tracer is a Source that records all lookups.
type Tracer struct {
	Source
	Datacenter   string        // name of the local datacenter
	Lookups      []Lookup      // recorded lookups, oldest first
	FirstService *view.Service // result of the first service lookup
	asked        bool
	mu           sync.Mutex // lookups may be concurrent
}

func (w *Tracer) note(kind, dc, name string, st view.State, err error) {
	v := Lookup{Kind: kind, Datacenter: dc, Name: name, Index: st.Index, Stale: st.Stale, AgeMillis: st.Age.Milliseconds()}
	if v.Subject = name; kind == LookupService {
		v.Subject = strings.TrimPrefix(name, labelConnect+"/")
	}
	if dc == "" {
		v.Datacenter = w.Datacenter
	}
	switch {
	case err != nil:
		v.Error = err.Error()
	case st.Session == 0 && st.From == "":
		v.Source = "memory only, not kept up to date"
	case st.Session == 0 || st.Stale:
		v.Source = "memory only, not kept up to date; last source: " + st.From
	default:
		v.Source = cmp.Or(st.From, fmt.Sprintf("changes are pushed (session %d)", st.Session))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Lookups = append(w.Lookups, v)
}

func (w *Tracer) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	v, st, err := w.Source.Service(ctx, dc, name)
	if name != catalog.AllServices || v != nil || err != nil { // omit the lookup of the wildcard policy "*" if there is none
		w.noteService(dc, name, v, st, err)
	}
	return v, st, err
}

func (w *Tracer) Endpoints(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
	v, st, err := w.Source.Endpoints(ctx, dc, service)
	w.noteService(dc, labelConnect+"/"+service, v, st, err)
	return v, st, err
}

func (w *Tracer) noteService(dc, shown string, v *view.Service, st view.State, err error) {
	w.note(LookupService, dc, shown, st, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.asked {
		w.FirstService, w.asked = v, true
	}
}

func (w *Tracer) Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error) {
	z, st, err := w.Source.Zone(ctx, apex, name)
	w.note(LookupZone, "", dnszone.Display(apex), st, err)
	return z, st, err
}

func (w *Tracer) Node(ctx context.Context, dc, name string) (*view.Node, view.State, error) {
	v, st, err := w.Source.Node(ctx, dc, name)
	w.note(LookupNode, dc, name, st, err)
	return v, st, err
}

func (w *Tracer) Address(ctx context.Context, dc string, a netip.Addr) (*view.Address, view.State, error) {
	v, st, err := w.Source.Address(ctx, dc, a)
	w.note("address", dc, a.String(), st, err)
	return v, st, err
}
