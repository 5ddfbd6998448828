package recurse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// lookup is an in-flight upstream query, shared by identical client queries. Its result is
// valid once done is closed.
type lookup struct {
	done chan struct{}
	res  result
}

// result is the outcome of a lookup: a reply or an error.
type result struct {
	reply
	err  error
	info uint16      // Extended DNS Error for the client, or 0
	ede  []dns.EDNS0 // Extended DNS Errors of the last failure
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
	defer func() {
		if v := recover(); v != nil {
			r.count.panics.Add(1)
			r.deps.Logger.Error("bug: a recursor's reply caused a panic; please report this",
				zap.String("name", q.Question.Name), zap.Any("panic", v), zap.Stack("stack"))
			res = result{err: fmt.Errorf("panic: %v", v)}
		}
	}()
	m, res := r.askUpstreams(set, q)
	r.remember(set, key, q, m, &res)
	return res
}

// askUpstreams tries each upstream in turn until one gives a usable answer.
func (r *Recursor) askUpstreams(set *settings, q *Query) (*dns.Msg, result) {
	servers := set.serversOf(&q.Route)
	ctx, cancel := context.WithTimeout(r.ctx, min(r.limits.Total, set.cfg.Timeout*time.Duration(len(servers))))
	defer cancel()
	spelled, done := r.startLoopCheck(q.Question)
	defer done()
	var errs []error
	if len(servers) == 0 {
		errs = append(errs, fmt.Errorf("the forwarded zone %s has no server", q.Route.Zone))
	}
	var last *dns.Msg
	silent, unreadable := false, false
	for _, u := range order(servers, set.cfg.Strategy == Random, time.Now()) {
		m, rep, err := r.askOne(ctx, set, u, q, spelled)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", u.addr, err))
			silent, unreadable = silent || isTimeout(err), unreadable || errors.Is(err, errUnreadable)
		case final(m):
			return m, result{reply: rep}
		default:
			last = m
			errs = append(errs, fmt.Errorf("%s: %s", u.addr, dns.RcodeToString[m.Rcode]))
		}
		if ctx.Err() != nil {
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

func (r *Recursor) askOne(ctx context.Context, set *settings, u *remote, q *Query, spelled string) (*dns.Msg, reply, error) {
	if !u.acquire(r.limits.PerUpstream) {
		r.count.busy.Add(1)
		return nil, reply{}, ErrBusy
	}
	defer u.release()
	ctx, cancel := context.WithTimeout(ctx, set.cfg.Timeout)
	defer cancel()
	m, rep, err := r.exchange(ctx, u, q, spelled)
	switch {
	case err == nil, errors.Is(err, errUnreadable):
		u.replied()
	case isTimeout(err) && r.ctx.Err() == nil:
		u.timedOut(time.Now())
	}
	return m, rep, err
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
