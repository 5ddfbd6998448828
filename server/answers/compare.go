package answers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/preview"
	"consul.internal/store/state"
)

const (
	// maxListed limits the number of names in a result, and maxText limits the length of one answer's description.
	maxListed, maxText = 500, 200
	// remoteWait bounds all lookups in remote datacenters.
	remoteWait = time.Second
	// workers is the number of names that are resolved at once.
	workers = 32
)

// each calls visit concurrently with the index of each name, until ctx is done. The context passed to visit bounds remote lookups.
// The names of one service follow each other, because the state caches a service's instances only for a moment.
func each(ctx context.Context, names []authdns.Name, visit func(context.Context, int)) error {
	remote, cancel := context.WithTimeout(ctx, remoteWait)
	defer cancel()
	order := make([]int, len(names))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(names[a].Label, names[b].Label), a-b) })
	var taken atomic.Int64
	var wg sync.WaitGroup
	for range min(len(names), workers) {
		wg.Go(func() {
			for ctx.Err() == nil {
				cpu.Pace(ctx) // the workers are there for remote lookups, but most names only compute
				next := int(taken.Add(1)) - 1
				if next >= len(order) {
					return
				}
				visit(remote, order[next])
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return fault.Newf(fault.Unavailable, "the preview of %d names did not finish in time", len(names))
	}
	return nil
}

// Compare returns the names in the scope whose answers differ after a change to r's state.
func (r *Resolver) Compare(ctx context.Context, scope Scope, change func(*state.Txn) error) (*preview.Effect, error) {
	next, err := r.state.Assume(change)
	if err != nil {
		return nil, err
	}
	return r.compare(ctx, New(r.b, r.v, next), scope)
}

// CompareZone returns the names whose answers differ after a DNS zone is replaced by next. For a deletion, next is nil. changed
// lists the sets that were written. The records are those of the given datacenter; "" means the server's.
func (r *Resolver) CompareZone(ctx context.Context, apex string, next *dnszone.Zone, changed []*dnszone.Set,
	datacenter string) (*preview.Effect, error) {
	before, after := New(r.b, r.v, r.state), New(r.b, r.v, r.state)
	before.datacenter = cmp.Or(datacenter, r.datacenter)
	after.datacenter, after.zones[apex] = before.datacenter, next
	if next == nil {
		delete(after.zones, apex)
	}
	scope := Scope{owners: []string{apex}}
	var subtrees []string
	if next == nil || r.zones[apex] == nil {
		subtrees = append(subtrees, apex)
	}
	for _, s := range changed {
		for _, at := range dns.Split(s.Name) { // a wildcard no longer matches the names above a new one
			if dnszone.Within(s.Name[at:], apex) {
				scope.owners = append(scope.owners, s.Name[at:])
			}
		}
		if s.Type == dnszone.NS || s.Type == dnszone.DNAME {
			subtrees = append(subtrees, s.Name)
		}
	}
	for _, z := range []*dnszone.Zone{before.zoneOf(apex), after.zoneOf(apex)} {
		if z == nil || len(subtrees) == 0 {
			continue
		}
		for s := range z.All() {
			if slices.ContainsFunc(subtrees, func(top string) bool { return dnszone.Within(s.Name, top) }) {
				scope.owners = append(scope.owners, s.Name)
			}
		}
	}
	return before.compare(ctx, after, scope)
}

func (r *Resolver) compare(ctx context.Context, after *Resolver, scope Scope) (*preview.Effect, error) {
	set := nameSet{}
	r.collect(nil, set, scope)
	after.collect(nil, set, scope)
	names := set.sorted()
	changes := make([]preview.Name, len(names))
	err := each(ctx, names, func(ctx context.Context, i int) {
		n := names[i]
		if n.Kind == authdns.Query && !after.quotes(n) && len(scope.Queries) > 0 {
			// A token with query:write could otherwise probe the instances of a service that it may not read.
			return
		}
		was, is := r.resolve(ctx, n, maxChain), after.resolve(ctx, n, maxChain)
		changes[i] = preview.Name{
			Name: dnszone.Display(n.Owner), Before: shorten(was.text), After: shorten(is.since(&was)), Emptied: is.grade < was.grade,
		}
	})
	e := &preview.Effect{Datacenter: r.datacenter}
	for _, emptied := range []bool{true, false} {
		for i, c := range changes {
			if c.After == "" || c.Emptied != emptied {
				continue
			}
			e.Changed++
			if len(e.Names) < maxListed && r.quotes(names[i]) && after.quotes(names[i]) {
				e.Names = append(e.Names, c)
			}
		}
		if emptied {
			e.Emptied = e.Changed
		}
	}
	return e, err
}

func shorten(text string) string {
	if utf8.RuneCountInString(text) > maxText {
		return fmt.Sprintf("%.*s...", maxText, text)
	}
	return text
}
