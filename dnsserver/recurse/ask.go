package recurse

import (
	"context"
	"errors"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Answer is the outcome of Recursor.Ask. Either Msg or Err is set.
type Answer struct {
	Msg       *dns.Msg    // the reply minus its OPT record, or nil on failure; owned by the caller
	OPT       *dns.OPT    // OPT record of the upstream, or nil
	Truncated bool        // the upstream truncated its answer over UDP
	Stale     bool        // an expired answer, served because no upstream responded
	Info      uint16      // Extended DNS Error (RFC 8914) for the client, or 0
	EDE       []dns.EDNS0 // Extended DNS Errors reported by a failing upstream
	Err       error       // why Msg is nil
}

// Ask answers a query from the cache or an upstream. If ctx is done first, Ask returns early
// and the lookup continues in the background for the benefit of later queries.
func (r *Recursor) Ask(ctx context.Context, q Query) Answer {
	r.count.queries.Add(1)
	set := r.settings.Load()
	if len(set.upstreams) == 0 && q.Route.Zone == "" {
		return Answer{Err: ErrOff}
	}
	q.Question.Name = canonical(q.Question.Name)
	if r.isLoop(q.Question) {
		r.reportLoop(q.Question)
		return r.fail(ErrLoop, dns.ExtendedErrorCodeNetworkError)
	}
	key := q.key()
	var old *entry
	if q.RD {
		h, fresh, ask := r.cache.get(key, time.Now())
		if fresh {
			r.count.hits.Add(1)
			return r.fromCache(h, &q, false)
		}
		if old = h; old != nil && !ask {
			return r.fromCache(old, &q, true)
		}
	}
	res, ok := r.wait(ctx, set, key, &q, old != nil)
	switch {
	case ok && res.err == nil:
		return r.answer(&res.reply, &q, 0, nil)
	case old != nil:
		// Let later queries use the stale answer immediately, unless the client gave up or a limit
		// was hit, neither of which is an upstream failure.
		if !ok && ctx.Err() == nil && !errors.Is(res.err, ErrBusy) {
			r.cache.failed(key, time.Now().Add(r.limits.RecheckAfter))
		}
		return r.fromCache(old, &q, true)
	}
	a := r.fail(res.err, res.info)
	a.EDE = res.ede
	return a
}

// remember hands the outcome of a lookup to the cache. m is the decoded reply, or nil after a failure.
func (r *Recursor) remember(set *settings, key string, q *Query, m *dns.Msg, res *result) {
	switch {
	case !q.RD:
	case errors.Is(res.err, ErrBusy): // not a failure of the upstream
	case res.err != nil:
		r.cache.failed(key, time.Now().Add(r.limits.RecheckAfter))
	case res.caseMismatch:
	default:
		now := time.Now()
		if ttl := lifetime(m, &set.cfg); ttl > 0 {
			r.cache.put(set.epoch, &entry{key: key, answer: res.reply, at: now, expires: now.Add(ttl)})
		} else if final(m) && !m.Truncated {
			r.cache.forget(set.epoch, key)
		}
	}
}

func (r *Recursor) fail(err error, info uint16) Answer {
	r.count.failed.Add(1)
	return Answer{Err: err, Info: info}
}

// staleTTL is the TTL of stale answers in seconds (RFC 8767, section 5).
const staleTTL uint32 = 30

// fromCache builds an Answer from a cache entry, adjusting its TTLs.
func (r *Recursor) fromCache(h *entry, q *Query, stale bool) Answer {
	if !stale {
		return r.answer(&h.answer, q, uint32(time.Since(h.at)/time.Second), nil)
	}
	r.count.stale.Add(1)
	ttl := min(staleTTL, wireTTL(r.settings.Load().cfg.MaxTTL))
	a := r.answer(&h.answer, q, 0, &ttl)
	if a.Msg != nil {
		a.Stale, a.Info = true, dns.ExtendedErrorCodeStaleAnswer
		if a.Msg.Rcode == dns.RcodeNameError {
			a.Info = dns.ExtendedErrorCodeStaleNXDOMAINAnswer
		}
	}
	return a
}

// answer decodes an upstream's reply into an Answer for the client.
func (r *Recursor) answer(rep *reply, q *Query, age uint32, ttl *uint32) Answer {
	m := new(dns.Msg)
	if err := m.Unpack(rep.wire); err != nil { // cannot happen: it was decoded before
		return r.fail(err, dns.ExtendedErrorCodeInvalidData)
	}
	a := Answer{Msg: m, OPT: strip(m), Truncated: rep.truncated}
	if len(m.Question) == 0 {
		m.Question = []dns.Question{q.Question}
	}
	longest := wireTTL(r.settings.Load().cfg.MaxTTL)
	each(m, func(rr dns.RR) { rr.Header().Ttl = min(ttlOf(rr.Header()), longest) })
	each(m, dnszone.EscapeBackslashes)
	restoreCase(m, q.Question.Name, age, ttl)
	return a
}
