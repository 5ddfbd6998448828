package recurse

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unique"

	"github.com/miekg/dns"

	"consul.internal/model/upstream"
)

// Answer is the outcome of Recursor.Ask. Either Msg or Err is set.
type Answer struct {
	Msg       *dns.Msg         // the reply minus its OPT record, or nil on failure; owned by the caller
	OPT       *dns.OPT         // OPT record of the upstream, or nil
	Server    upstream.Address // the upstream that sent Msg, also for a cached answer
	Cache     CacheUse
	Truncated bool        // the upstream truncated its answer over UDP
	Stale     bool        // an expired answer, served because no upstream responded
	Info      uint16      // Extended DNS Error (RFC 8914) for the client, or 0
	EDE       []dns.EDNS0 // Extended DNS Errors reported by a failing upstream
	Err       error       // why Msg is nil

	entry *entry // for Approve
}

// CacheUse describes whether an answer came from the cache, and how old it is.
type CacheUse struct {
	State CacheState
	Age   time.Duration // time since the upstream sent the answer
	Left  time.Duration // time until the answer expires; 0 after a miss means that the answer was not cached
}

// CacheState says whether an answer came from the cache.
type CacheState uint8

const (
	CacheMiss  CacheState = iota // a server was asked
	CacheHit                     // the cache had a fresh answer
	CacheStale                   // the cache had an expired answer
)

func (s CacheState) String() string { return [...]string{"miss", "hit", "stale"}[s] }

// Ask answers a query from the cache or an upstream. If ctx is done first, Ask returns early
// and the lookup continues in the background for the benefit of later queries.
func (r *Recursor) Ask(ctx context.Context, q Query) Answer {
	own := q.Subnet
	q.conceal()
	a := r.ask(ctx, q)
	a.echoSubnet(own)
	return a
}

func (r *Recursor) ask(ctx context.Context, q Query) Answer {
	r.count.queries.Add(1)
	set := r.settings.Load()
	if len(set.upstreams) == 0 && q.Route.Zone == "" {
		return Answer{Err: ErrOff}
	}
	q.Question.Name = canonical(q.Question.Name)
	if r.isLoop(q.Question) {
		r.reportLoop(&q)
		return r.fail(ErrLoop, dns.ExtendedErrorCodeNetworkError)
	}
	key, now := q.key(), r.cache.clock(time.Now())
	old, use := r.cached(key, &q, now)
	switch {
	case use.State == CacheHit:
		r.count.hits.Add(1)
		if old.wantsRefresh(now) && old.refreshing.CompareAndSwap(false, true) {
			r.refresh(set, key, q)
		}
		return r.answer(old, &q, use)
	case use.State == CacheStale && now < time.Duration(old.retry.Load()):
		return r.staleAnswer(old, &q, use)
	}
	res, ok := r.wait(ctx, set, key, &q, old != nil)
	switch {
	case ok && res.err == nil:
		return r.answer(res.entry, &q, CacheUse{Left: time.Duration(res.entry.lifetime) * time.Second})
	case old != nil:
		// The refresh timed out, so let later queries use the stale answer immediately. Skip this if the client gave up or a limit
		// was hit, because those are not upstream failures.
		if !ok && ctx.Err() == nil && !errors.Is(res.err, ErrBusy) {
			r.postpone(old)
		}
		return r.staleAnswer(old, &q, use)
	}
	a := r.fail(res.err, res.info)
	a.EDE = res.ede
	return a
}

// cached returns the entry that may answer a query, fresh or stale, or nil.
func (r *Recursor) cached(key string, q *Query, now time.Duration) (*entry, CacheUse) {
	e := r.entryFor(key, q)
	switch {
	case e == nil || !q.RD:
	case now < e.expires():
		return e, CacheUse{CacheHit, max(now-e.at, 0), e.expires() - now}
	case now <= e.expires()+r.limits.MaxStale && !e.brief:
		return e, CacheUse{CacheStale, now - e.at, 0}
	}
	return nil, CacheUse{}
}

// entryFor returns the entry for q's own key, or an entry that is valid for all client subnets, or nil.
// If both exist, it prefers the newer entry.
func (r *Recursor) entryFor(key string, q *Query) *entry {
	e := r.cache.get(key, q.Route.ID)
	if q.Subnet == nil {
		return e
	}
	if shared := r.cache.get(q.sharedKey(), q.Route.ID); shared != nil && shared.suitsAll && (e == nil || shared.at > e.at) {
		return shared
	}
	return e
}

// refresh looks up a cached name again, in the background.
func (r *Recursor) refresh(set *settings, key string, q Query) {
	q.OnWait = nil
	r.tasks.Go(func() { r.wait(r.ctx, set, key, &q, false) })
}

// postpone delays the next refresh of e by RecheckAfter, following a failed refresh.
func (r *Recursor) postpone(e *entry) {
	e.retry.Store(int64(r.cache.clock(time.Now()) + r.limits.RecheckAfter))
}

// remember encodes a lookup's reply m as res.entry, and caches it if possible. After a failure m is nil, and remember postpones the
// next refresh of the cached answer.
func (r *Recursor) remember(set *settings, key string, q *Query, m *dns.Msg, res *result) {
	if res.err != nil {
		old := r.entryFor(key, q)
		if old != nil && q.RD && !errors.Is(res.err, ErrBusy) { // a limit is not a failure of the upstream
			r.postpone(old)
		}
		return
	}
	longest := set.cfg.MaxTTL
	if res.maxAge > 0 {
		longest = min(longest, res.maxAge)
	}
	keep := wireTTL(min(lifetime(m, &set.cfg), longest))
	shared := suitsAll(m, q)
	if opt := m.IsEdns0(); shared && opt != nil { // other clients must not see this one's subnet
		opt.Option = slices.DeleteFunc(opt.Option, func(o dns.EDNS0) bool { return o.Option() == dns.EDNS0SUBNET })
	}
	e, err := newEntry(m, q.Question.Name, wireTTL(longest))
	if err != nil {
		res.err, res.info = fmt.Errorf("%s: %w: %w", res.Server, errUnreadable, err), dns.ExtendedErrorCodeInvalidData
		return
	}
	e.key, e.route, e.server, e.at = key, q.Route.ID, unique.Make(res.Server), r.cache.clock(time.Now())
	e.truncated, e.brief = res.truncated, res.maxAge > 0
	if shared {
		e.key, e.suitsAll = q.sharedKey(), true
	}
	res.entry = e
	switch {
	case !q.RD || res.caseMismatch || m.Truncated || set.cfg.CacheSize == 0:
	case keep > 0:
		e.lifetime = keep
		r.cache.put(set.epoch, e)
	default: // the new answer cannot be cached, but it outdates the cached one
		if old := r.entryFor(key, q); old != nil {
			r.cache.forget(old)
		}
	}
}

// Flush removes the cached answers for the given names and their subdomains, including answers with a CNAME record that points to
// any of them. The name "." empties the cache. The results of lookups in progress will not be cached. Flush returns the number of
// answers removed.
func (r *Recursor) Flush(names ...string) (removed int) {
	below := map[string]bool{}
	for _, name := range names {
		below[dns.CanonicalName(canonical(dns.Fqdn(name)))] = true
	}
	r.reloading.Lock()
	defer r.reloading.Unlock()
	next := *r.settings.Load()
	if below["."] {
		removed, _ = r.cache.size()
		next.epoch = r.cache.empty(next.cfg.CacheConfig)
	} else {
		removed, next.epoch = r.cache.flush(func(e *entry) bool { return e.within(below) })
	}
	r.settings.Store(&next)
	return removed
}

func (r *Recursor) fail(err error, info uint16) Answer {
	r.count.failed.Add(1)
	return Answer{Err: err, Info: info}
}

// staleTTL is the TTL of stale answers in seconds (RFC 8767, section 5).
const staleTTL uint32 = 30

// staleAnswer builds the Answer for an expired entry, with short TTLs and the Extended DNS Error for stale answers.
func (r *Recursor) staleAnswer(e *entry, q *Query, use CacheUse) Answer {
	r.count.stale.Add(1)
	a := r.answer(e, q, use)
	if a.Msg == nil {
		return a
	}
	ttl := min(staleTTL, wireTTL(r.settings.Load().cfg.MaxTTL))
	each(a.Msg, func(rr dns.RR) { rr.Header().Ttl = ttl })
	a.Stale, a.Info, a.entry = true, dns.ExtendedErrorCodeStaleAnswer, nil
	if a.Msg.Rcode == dns.RcodeNameError {
		a.Info = dns.ExtendedErrorCodeStaleNXDOMAINAnswer
	}
	return a
}

// answer decodes an entry into an Answer for the client.
func (r *Recursor) answer(e *entry, q *Query, use CacheUse) Answer {
	var rotation uint32
	if use.State != CacheMiss {
		rotation = e.uses.Add(1)
	}
	if q.InOrder {
		rotation = 0
	}
	m, err := e.decode(q.Question.Name, uint32(use.Age/time.Second), rotation)
	if err != nil {
		return r.fail(fmt.Errorf("%s: %w: %w", e.server.Value(), errUnreadable, err), dns.ExtendedErrorCodeInvalidData)
	}
	return Answer{Msg: m, OPT: strip(m), Server: e.server.Value(), Cache: use, Truncated: e.truncated, entry: e}
}
