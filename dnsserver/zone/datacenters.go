package zone

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"consul.internal/catalog"
	"consul.internal/view"
)

// Labels that select several datacenters. A datacenter with such a name takes precedence.
const (
	labelAny = "any" // the nearest datacenter with healthy instances, starting with the local one
	labelAll = "all"
)

// datacenters expands "any" or "all" to the local datacenter followed by the remote ones, nearest
// first. It reports false if the query names a single datacenter.
func (q *query) datacenters() ([]string, bool) {
	dc := q.name.Datacenter
	if dc != labelAny && dc != labelAll || q.z.opt.Datacenters == nil || catalog.EqualFold(dc, q.z.opt.Datacenter) {
		return nil, false
	}
	list := q.z.opt.Datacenters()
	if slices.Contains(list, dc) {
		return nil, false
	}
	rest := slices.DeleteFunc(slices.Clone(list), func(dc string) bool { return catalog.EqualFold(dc, q.z.opt.Datacenter) })
	return append([]string{q.z.opt.Datacenter}, rest...), true
}

// lookupResult is the result of looking up a service in one datacenter.
type lookupResult struct {
	datacenter string
	redirected bool // another datacenter redirected to this one
	rules      *view.Rules
	subset     string              // subset that the instances were selected from
	instances  []*catalog.Instance // healthy instances only
	state      view.State          // only Stale is set
	err        error
	panicked   any // panic value, if lookupSafely recovered one
}

// lookupSafely is like lookup but captures a panic in lookupResult.panicked. It is for worker
// goroutines; the caller re-panics on the query's goroutine, which has a recover handler.
func lookupSafely(ctx context.Context, q *query, dc, service, subset string) (f lookupResult) {
	defer func() {
		if v := recover(); v != nil {
			f = lookupResult{panicked: fmt.Sprintf("%v\n%s", v, debug.Stack())}
		}
	}()
	return q.lookup(ctx, dc, service, subset)
}

// acrossDatacenters answers queries for a service in several datacenters. It queries them
// concurrently and ignores those that fail.
func (q *query) acrossDatacenters(datacenters []string) Reply {
	here := q.lookup(q.ctx, datacenters[0], q.name.Label, "")
	if q.name.Datacenter == labelAny && len(here.instances) > 0 {
		return q.answerFrom(here)
	}
	all := make([]lookupResult, len(datacenters))
	all[0] = here
	var wg sync.WaitGroup
	for i, dc := range datacenters[1:] {
		wg.Go(func() { all[i+1] = lookupSafely(q.ctx, q, dc, q.name.Label, "") })
	}
	wg.Wait()
	var some []Reply
	var failed error
	for _, f := range all {
		if f.panicked != nil {
			panic(f.panicked)
		}
		if f.err != nil {
			failed = f.err
		}
		if len(f.instances) == 0 {
			continue
		}
		r := q.answerFrom(f)
		if q.name.Datacenter == labelAny {
			return r
		}
		some = append(some, r)
	}
	if len(some) == 0 && failed != nil {
		return q.failed(failed)
	}
	if len(some) == 0 {
		return q.noInstances(func(q *query) (out []*catalog.Instance) {
			for _, dc := range datacenters {
				out = append(out, q.lookup(q.ctx, dc, q.name.Label, "").instances...)
			}
			return out
		})
	}
	q.stale = q.stale || failed != nil
	return q.merge(some)
}

// answerFrom answers with the instances of one datacenter.
func (q *query) answerFrom(f lookupResult) Reply {
	sub := &query{z: q.z, ctx: q.ctx, remoteCtx: q.remoteCtx, name: q.name, qtype: q.qtype, client: q.client, chain: q.chain}
	sub.name.Datacenter = catalog.Fold(f.datacenter)
	sub.note(f.state)
	r := sub.endpoints(f.instances, ttlOf(f.instances, q.z.ttls.of(q.name.Label)))
	q.stale = q.stale || sub.stale
	return r
}

// merge combines the replies of several datacenters. CNAME records are left out if there are
// addresses, as a name with an alias must not have other records.
func (q *query) merge(replies []Reply) Reply {
	var out Reply
	alias := func(r Reply) bool { return len(r.Answer) > 0 && r.Answer[0].Header().Rrtype == dns.TypeCNAME }
	plain := slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool { return alias(r) || len(r.Answer) == 0 })
	if len(plain) == 0 {
		i := max(0, slices.IndexFunc(replies, alias))
		return replies[i]
	}
	seen := map[string]bool{}
	for _, r := range plain {
		for _, rr := range r.Answer {
			if text := rr.String(); !seen[text] && len(out.Answer) <= maxAnswers { // allow one extra record so that Fit reports truncation
				seen[text] = true
				out.Answer = append(out.Answer, rr)
			}
		}
		out.Extra = append(out.Extra, r.Extra...)
	}
	q.z.shuffle(len(out.Answer), func(a, b int) { out.Answer[a], out.Answer[b] = out.Answer[b], out.Answer[a] })
	if limit := q.z.opt.ARecordLimit; limit > 0 && q.qtype != dns.TypeSRV && q.qtype != dns.TypeTXT && len(out.Answer) > limit {
		out.Answer = out.Answer[:limit]
	}
	return out
}
