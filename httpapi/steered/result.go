package steered

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// Entry is one instance in the response, with its traffic share.
type Entry struct {
	*catalog.Instance
	Share float64
	Level string // a locality level, or "drained", "lost" or "last_resort" (steer.Choice.Source)

	target string // the service through which the instance was found
}

// result is the answer to a question. It is immutable once publish has set index.
type result struct {
	body      *edge.EncodedResponse
	err       error
	stale     bool
	confirmed time.Time // when the oldest stale data was last known to be current
	filtered  bool      // ACLs hide some of the targets' instances from the token
	content   digest    // of the body
	sum       digest    // of all that the client sees
	index     uint64

	// A listing builds its responses from these.
	entries []Entry
	home    *view.Service // the name in the local datacenter, or nil

	// The inputs of the result, which Handler.holds checks for changes.
	lookups     []lookup
	datacenters *roster.List // nil if the computation did not use the list of datacenters
	until       time.Time
	trusted     map[string]bool // by remote datacenter; see Deps.Trusts
	listing     digest          // of all that a response about all names is built from
}

// encode sets the body of res, and its sums.
func encode[T any](res *result, value T) {
	body, err := json.Marshal(value)
	res.body, res.err, res.content = edge.NewEncoded(body), cmp.Or(res.err, err), sha256.Sum256(body)
	res.sum = sha256.Sum256(fmt.Appendf(nil, "%x %t %t %v", res.content, res.stale, res.filtered, res.err))
}

// compute calculates the traffic shares for q. It calls the reading callback before each service lookup.
func (h *Handler) compute(ctx context.Context, q *question, reading func(view.Subject)) *result {
	res := new(result)
	var mu sync.Mutex // lookups are concurrent
	n := &resolve.Name{
		Service: q.Service, Datacenter: q.Datacenter, Client: q.Client, Now: time.Now(),
		Tagged: q.narrows(), OnlyPassing: q.Passing || q.OnlyPassing, OneHop: !q.Connect,
	}
	n.Source = func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
		reading(q.subject(service))
		l := h.lookUp(ctx, q, datacenter, service)
		svc := l.restrict()
		mu.Lock()
		defer mu.Unlock()
		if !errors.Is(ctx.Err(), context.Canceled) { // a lookup is canceled when an earlier target makes it unnecessary
			res.lookups = append(res.lookups, l)
		}
		return svc, l.state, l.err
	}
	n.Datacenters = func(ctx context.Context) roster.List {
		res.datacenters = new(h.deps.Datacenters(ctx))
		return *res.datacenters
	}
	if q.narrows() {
		n.Narrow = func(_ string, all []*catalog.Instance) []*catalog.Instance {
			some, err := q.matching(all)
			mu.Lock()
			defer mu.Unlock()
			res.err = cmp.Or(res.err, err)
			return some
		}
	}
	if q.Passing {
		n.Policy = withoutLastResort
	}
	c := n.Route(ctx, ctx).Choose(ctx)
	res.until, res.stale, res.confirmed = c.Until, c.Stale, n.Now
	for _, l := range res.lookups {
		res.filtered = res.filtered || (l.filtered && slices.ContainsFunc(c.Targets, l.isOf))
		refused := l.who == nil && h.deps.Rights != nil && fault.Of(l.err) == fault.Denied
		if refused && catalog.EqualFold(l.datacenter, q.Client.Datacenter) {
			res.err = l.err // the token has become invalid
		}
		if at := n.Now.Add(-l.state.Age); l.state.Stale && l.err == nil && at.Before(res.confirmed) {
			res.confirmed = at
		}
	}
	if res.err = cmp.Or(res.err, c.Err); res.err == nil && len(c.Used) == 0 {
		res.err = h.doubt(ctx, q, res.lookups)
	}
	res.entries = entries(&c, q)
	if q.Form != Shares && res.err == nil {
		h.warnOfLocalToken(q, &c, res.lookups)
		res.err = h.adapt(ctx, n, q, res)
	}
	if q.Form == Catalog {
		encode(res, flatten(res.entries))
	} else {
		encode(res, res.entries)
	}
	return res
}

// entries returns copies of the instances that get traffic. Their weights are the same as in SRV records.
func entries(c *steer.Choice, q *question) []Entry {
	shares := c.Shares(true)
	out := make([]Entry, len(shares))
	for n, weight := range steer.Weights(shares) {
		s := shares[n]
		node, service := *s.Instance.Node, *s.Instance.Service
		if catalog.EqualFold(s.Target.Datacenter, q.Client.Datacenter) {
			node.Datacenter = q.Client.Datacenter
		} else if !catalog.EqualFold(s.Target.Datacenter, node.Datacenter) {
			node.Datacenter = s.Target.Datacenter
		}
		service.Weights = catalog.Weights{Passing: weight, Warning: weight}
		i := &catalog.Instance{Node: &node, Service: &service, Checks: edge.List(s.Instance.Checks)}
		out[n] = Entry{q.translator.Instance(i), s.Share, c.Source(s.Level), s.Target.Service}
	}
	return out
}

// holds reports whether res is still valid, meaning that compute would return the same result. It costs one lookup per target.
func (h *Handler) holds(ctx context.Context, q *question, res *result) bool {
	switch {
	case res.err != nil, !res.until.IsZero() && !time.Now().Before(res.until):
		return false
	case res.datacenters != nil && !res.datacenters.Equal(h.deps.Datacenters(ctx)):
		return false
	}
	for datacenter, was := range res.trusted {
		if is, err := h.deps.Trusts(ctx, datacenter); is != was || err != nil {
			return false
		}
	}
	return !slices.ContainsFunc(res.lookups, func(old lookup) bool {
		// Retrying a failed lookup may block, so leave the retry to compute, which runs lookups concurrently.
		failed := old.err != nil && fault.Of(old.err) != fault.Denied
		return failed || !old.equal(h.lookUp(ctx, q, old.datacenter, old.service))
	})
}
