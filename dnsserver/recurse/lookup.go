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
	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
)

// substituteTTL is the longest life of a substitute's negative answer. The preferred server may well know the name.
const substituteTTL = 5 * time.Second

// lookup is an in-flight upstream query, shared by identical client queries. Its result is
// valid once done is closed.
type lookup struct {
	done chan struct{}
	res  result
}

// result is the outcome of a lookup: a reply or an error.
type result struct {
	reply
	Server upstream.Address // who answered
	// maxAge is above zero for the negative answer of a substitute. The cache must not use the answer for longer, not even as a stale
	// one. The TTLs in the reply are no higher.
	maxAge time.Duration
	entry  *entry // the reply as remember has encoded it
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
	f, err := r.join(set, key, q)
	if err != nil {
		return result{err: err}, false
	}
	if hasOld {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.limits.StaleAfter)
		defer cancel()
	}
	if q.OnWait != nil {
		q.OnWait()
	}
	select {
	case <-f.done:
		return f.res, true
	case <-ctx.Done():
		return result{err: context.Cause(ctx), info: dns.ExtendedErrorCodeNoReachableAuthority}, false
	}
}

// join returns the lookup for a query. It starts one if there is none.
func (r *Recursor) join(set *settings, key string, q *Query) (*lookup, error) {
	fk := q.lookupKey(set.epoch, key)
	r.mu.Lock()
	defer r.mu.Unlock()
	if f, ok := r.lookups[fk]; ok {
		r.count.shared.Add(1)
		return f, nil
	}
	if r.closed {
		return nil, errClosed
	}
	if len(r.lookups) >= r.limits.InFlight {
		r.count.busy.Add(1)
		return nil, ErrBusy
	}
	f := &lookup{done: make(chan struct{})}
	r.lookups[fk] = f
	asked := *q // the lookup can outlive the query
	r.wg.Go(func() {
		defer func() {
			r.mu.Lock()
			delete(r.lookups, fk)
			r.mu.Unlock()
			close(f.done)
		}()
		f.res = r.run(set, key, &asked)
	})
	return f, nil
}

// run performs a lookup and caches the answer.
func (r *Recursor) run(set *settings, key string, q *Query) (res result) {
	defer r.recovered(q.Question.Name, &res.err)
	if q.relayed != nil {
		return r.relay(r.ctx, set, q)
	}
	m, res := r.askUpstreams(r.ctx, set, q)
	r.remember(set, key, q, m, &res)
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
func (r *Recursor) askUpstreams(ctx context.Context, set *settings, q *Query) (*dns.Msg, result) {
	p, err := r.planFor(set, q)
	if err != nil {
		return nil, result{err: err, info: dns.ExtendedErrorCodeNoReachableAuthority}
	}
	end := p.end(&set.cfg)
	spelled, done := r.startLoopCheck(q.Question)
	defer done()
	var errs []error
	var last *dns.Msg
	silent, unreadable := false, false
	for _, u := range p.servers {
		x := exchange{r: r, u: u, q: q, end: earlier(end, time.Now().Add(set.cfg.Timeout))}
		m, rep, err := x.askAndJudge(ctx, spelled)
		if err == nil {
			res := result{reply: rep, Server: u.addr}
			if u != p.preferred && !hasData(m, q.Question.Qtype) {
				res.shorten(m)
			}
			return m, res
		}
		last = cmp.Or(m, last)
		errs = append(errs, fmt.Errorf("%s: %w", u.addr, err))
		silent, unreadable = silent || isTimeout(err), unreadable || errors.Is(err, errUnreadable)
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

// shorten limits the life of the reply m to substituteTTL.
func (res *result) shorten(m *dns.Msg) {
	res.maxAge = substituteTTL
	each(m, func(rr dns.RR) { rr.Header().Ttl = min(ttlOf(rr.Header()), wireTTL(substituteTTL)) })
	short := m.Copy()
	short.Compress = true
	each(short, dnszone.EscapeBackslashes)
	if wire, err := short.Pack(); err == nil {
		res.wire = wire
	}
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
