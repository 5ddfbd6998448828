package steered

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/view"
)

// Entry is one instance in the response, with its traffic share.
type Entry struct {
	*catalog.Instance
	Share float64
	Level string // a locality level, or "drained", "lost" or "last_resort" (steer.Choice.Source)

	atHome bool // the instance is of the asked service and datacenter
}

// edit replaces the entry's service, which the views share, with a copy, and returns that copy. Its slices stay shared.
func (e Entry) edit() *catalog.Service {
	e.Service = new(*e.Service)
	return e.Service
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
	entries     []Entry
	home        *view.Service // the name in the asked datacenter, or nil
	registered  digest        // of home
	hidden      bool          // the lists omit the name; see computation.lend
	switchedOff []string      // the list omits these switches, because a read with them fails

	// The inputs of the result, which Handler.holds checks for changes.
	lookups     []lookup
	datacenters *roster.List // nil if the computation did not use the list of datacenters
	until       time.Time
	trusted     map[string]bool // by remote datacenter; see Deps.Trusts
	variants    []variant       // of a listed name; see variantsOf
	overview    moment          // identifies the overview of a response about all names
}

// variant is another question about the same name, with its result.
type variant struct {
	q *question
	*result
}

// encode sets the body of res, and its sums.
func encode[T any](res *result, value T) {
	body, err := edge.Marshal(value, cpu.SizeOf(value))
	res.body, res.err, res.content = edge.NewEncoded(body), cmp.Or(res.err, err), sha256.Sum256(body)
	res.sum = sha256.Sum256(fmt.Appendf(nil, "%x %t %t %v", res.content, res.stale, res.filtered, res.err))
}

// failed returns the result for an error.
func failed(err error) *result {
	res := &result{err: err}
	encode(res, struct{}{})
	return res
}

// holds reports whether res is still valid, meaning that compute would return the same result. It costs one lookup per target.
func (h *Handler) holds(ctx context.Context, q *question, res *result) bool {
	switch {
	case res.err != nil, !res.until.IsZero() && !time.Now().Before(res.until):
		return false
	case res.datacenters != nil && !res.datacenters.Equal(h.deps.Datacenters(ctx)):
		return false
	case slices.ContainsFunc(res.variants, func(v variant) bool { return !h.holds(ctx, v.q, v.result) }):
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
