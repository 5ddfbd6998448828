package recurse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/upstream"
)

// substituteTTL caps the lifetime of a negative answer from a fallback upstream, because the preferred upstream may have the name.
const substituteTTL = 5 * time.Second

// lookup is an in-flight upstream query, shared by identical client queries. Its result is
// valid once done is closed.
type lookup struct {
	key    lookupKey
	query  Query // a copy, since the lookup can outlive the query
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{}
	res    result
}

// lookupKey identifies a lookup. Queries with equal keys can share a lookup.
type lookupKey struct {
	cache        string // cache key, from Query.key
	epoch, route uint64
	tcp, rd      bool
}

// result is the outcome of a lookup: a reply or an error.
type result struct {
	reply
	wire   []byte           // the reply to a message that was passed through
	Server upstream.Address // the upstream that answered
	// maxAge, if positive, caps the lifetime of a negative answer from a fallback upstream. After maxAge the cache must not serve
	// the answer, even as stale. maxAge also caps the TTLs that clients get.
	maxAge time.Duration
	entry  *entry // the encoded reply; set by Recursor.remember
	err    error
	info   uint16      // Extended DNS Error for the client, or 0
	ede    []dns.EDNS0 // Extended DNS Errors of the last failure
}

// wait joins the lookup for a query and waits for its result. The time limit is shorter if
// there is a stale answer.
func (r *Recursor) wait(ctx context.Context, set *settings, key string, q *Query, hasOld bool) (result, bool) {
	if r.waiting.Add(1) > int32(r.limits.Waiting) {
		r.waiting.Add(-1)
		r.count.busy.Add(1)
		return result{err: ErrBusy}, false
	}
	defer r.waiting.Add(-1)
	p, err := r.planFor(set, q)
	if err != nil {
		return result{err: err, info: dns.ExtendedErrorCodeNoReachableAuthority}, true
	}
	if hasOld {
		patience := r.limits.StaleAfter
		if p.servers[0].inDoubt() {
			patience = r.limits.StaleInDoubt
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	if q.OnWait != nil {
		q.OnWait()
	}
	t := r.admit(ctx, set, q)
	if t == nil {
		return result{err: ErrBusy}, false
	}
	f, isNew := r.join(set, key, q, p, t)
	switch {
	case f == nil:
		r.admission.leave(t)
		return result{err: errClosed}, false
	case !isNew:
		defer r.admission.leave(t)
	case ctx.Done() == r.deps.Context.Done(): // ctx cannot end before the lookup does, so run the lookup in this goroutine
		r.complete(f, set, p, t)
		return f.res, true
	case !r.tasks.Go(func() { r.complete(f, set, p, t) }):
		r.complete(f, set, p, t) // the Recursor is closed, so the lookup fails immediately
	}
	select {
	case <-f.done:
		return f.res, true
	case <-ctx.Done():
		return result{err: context.Cause(ctx), info: dns.ExtendedErrorCodeNoReachableAuthority}, false
	}
}

// join returns the in-flight lookup for a query, creating it if necessary. If isNew is true, the caller must call complete. After
// Close, join returns nil instead of creating a lookup.
func (r *Recursor) join(set *settings, key string, q *Query, p plan, t *ticket) (f *lookup, isNew bool) {
	fk := lookupKey{key, set.epoch, q.Route.ID, q.TCP, q.RD}
	r.mu.Lock()
	defer r.mu.Unlock()
	if f, ok := r.lookups[fk]; ok {
		r.count.shared.Add(1)
		r.admission.begin(t, p.servers[0], f.cancel)
		return f, false
	}
	if !r.tasks.Add() {
		return nil, false
	}
	f = &lookup{key: fk, query: *q, done: make(chan struct{})}
	f.ctx, f.cancel = context.WithCancelCause(r.ctx)
	r.lookups[fk] = f
	r.admission.begin(t, p.servers[0], f.cancel)
	return f, true
}

// complete runs a lookup that join has created, releases its ticket, and wakes the waiting queries. Close waits for complete to
// return.
func (r *Recursor) complete(f *lookup, set *settings, p plan, t *ticket) {
	defer r.tasks.Done()
	f.res = r.run(f.ctx, set, f.key.cache, &f.query, p)
	r.mu.Lock()
	delete(r.lookups, f.key)
	r.mu.Unlock()
	r.admission.leave(t)
	f.cancel(nil)
	close(f.done)
}

// run performs a lookup and caches the answer.
func (r *Recursor) run(ctx context.Context, set *settings, key string, q *Query, p plan) (res result) {
	defer r.recovered(q.Question.Name, &res.err)
	if q.verbatim != nil {
		res = r.passThrough(ctx, set, q, p)
	} else {
		var m *dns.Msg
		m, res = r.askUpstreams(ctx, set, q, p)
		r.remember(set, key, q, m, &res)
	}
	if e, ok := errors.AsType[gaveWay](res.err); ok {
		r.refuse(set, q, e.full)
	}
	return res
}

// recovered turns a panic into an error. It must be deferred.
func (r *Recursor) recovered(name string, err *error) {
	if v := recover(); v != nil {
		r.count.panics.Add(1)
		r.deps.Logger.Error("bug: a recursor's reply caused a panic; please report this",
			zap.String("name", name), zap.Any("panic", v), zap.Stack("stack"))
		*err = fmt.Errorf("panic: %v", v)
	}
}

// askUpstreams tries each upstream in turn until one gives a usable answer.
func (r *Recursor) askUpstreams(ctx context.Context, set *settings, q *Query, p plan) (*dns.Msg, result) {
	end := p.end(&set.cfg)
	spelled := catalog.Fold(q.Question.Name)
	if set.cfg.RandomCase {
		var done func()
		spelled, done = r.startLoopCheck(q.Question)
		defer done()
	}
	var errs []error
	var last *dns.Msg
	silent, unreadable := false, false
	for _, u := range p.servers {
		x := exchange{r: r, u: u, q: q, end: earlier(end, time.Now().Add(set.cfg.Timeout))}
		m, rep, err := x.askAndJudge(ctx, spelled)
		if err == nil {
			res := result{reply: rep, Server: u.addr}
			if u != p.preferred && !hasData(m, q.Question.Qtype) {
				res.maxAge = substituteTTL
			}
			return m, res
		}
		last = cmp.Or(m, last)
		errs = append(errs, fmt.Errorf("%s: %w", u.addr, err))
		silent, unreadable = silent || isTimeout(err) || errors.Is(err, ErrBusy), unreadable || errors.Is(err, errUnreadable)
		if ctx.Err() != nil || !time.Now().Before(end) {
			break
		}
	}
	res := result{err: fault.With(fault.Unavailable, errors.Join(errs...))}
	switch {
	case last != nil: // an upstream replied, perhaps with a reason
		res.ede = extended(last)
	case unreadable:
		res.info = dns.ExtendedErrorCodeInvalidData
	case silent:
		res.info = dns.ExtendedErrorCodeNoReachableAuthority
	default:
		res.info = dns.ExtendedErrorCodeNetworkError
	}
	if ce := r.deps.Logger.Check(zap.DebugLevel, "no recursor answered the query"); ce != nil {
		ce.Write(zap.String("name", q.Question.Name), zap.Error(res.err))
	}
	return nil, res
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

func extended(m *dns.Msg) []dns.EDNS0 {
	var out []dns.EDNS0
	if opt := m.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if _, ok := o.(*dns.EDNS0_EDE); ok {
				out = append(out, o)
			}
		}
	}
	return out
}
