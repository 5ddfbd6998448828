package recurse

import (
	"context"
	"hash/maphash"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"consul.internal/model/catalog"
)

// This file detects upstreams that cannot handle query names in random case.

const (
	// lowerCaseFor is how long names are sent in lower case to an upstream that has mishandled random case.
	lowerCaseFor = time.Hour
	// rechecksPerSecond and recheckBurst limit, per upstream, how often a query is retried in lower case after an NXDOMAIN.
	rechecksPerSecond = 5
	recheckBurst      = 50
)

// caseSupport records how an upstream handles mixed-case names. It is guarded by remote.mu.
type caseSupport struct {
	lowerUntil time.Time
	// proven holds hashes of the most recent domains in which the upstream has resolved a mixed-case name. Support is tracked per
	// domain, because a VPN's resolver may forward internet names correctly and mishandle only its private names.
	proven   [128]uint32
	oldest   int // index of the next entry of proven to replace
	rechecks *rate.Limiter
}

// askSpelled is like ask, but uses lower case for an upstream that mishandles random case. To detect such upstreams, it may retry
// in lower case after an NXDOMAIN.
func (x exchange) askSpelled(ctx context.Context, spelled string) (*dns.Msg, reply, error) {
	lower, u := catalog.Fold(spelled), x.u
	if spelled == lower || u.needsLowerCase() {
		return x.ask(ctx, lower)
	}
	m, rep, err := x.ask(ctx, spelled)
	if err != nil {
		return m, rep, err
	}
	domain := uint32(maphash.String(x.r.seed, domainOf(lower, "")))
	switch {
	case rep.caseLost:
		x.r.useLowerCase(u, "it does not repeat the case of a name")
	case m.Rcode == dns.RcodeSuccess && len(m.Answer) > 0:
		u.prove(domain)
	case m.Rcode == dns.RcodeNameError && len(m.Answer) == 0 && u.mayRecheck(domain):
		again, rep, err := x.until(2).ask(ctx, lower)
		if err == nil && again.Rcode == dns.RcodeSuccess && unusable(again, x.q.RD) == nil && x.deniesAgain(ctx, spelled) {
			x.r.useLowerCase(u, "it knows a name only in lower case")
			return again, rep, nil
		}
	}
	return m, rep, nil
}

// deniesAgain repeats the mixed-case query and reports whether the answer is still NXDOMAIN. This rules out that the lower-case
// retry succeeded only because the name had just been created, which would wrongly disable case randomization.
func (x exchange) deniesAgain(ctx context.Context, spelled string) bool {
	m, _, err := x.until(2).ask(ctx, spelled)
	return err == nil && m.Rcode == dns.RcodeNameError
}

func (u *remote) needsLowerCase() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return !u.spelling.lowerUntil.IsZero() && time.Now().Before(u.spelling.lowerUntil)
}

func (u *remote) prove(domain uint32) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if s := &u.spelling; !slices.Contains(s.proven[:], domain) {
		s.proven[s.oldest] = domain
		s.oldest = (s.oldest + 1) % len(s.proven)
	}
}

func (u *remote) mayRecheck(domain uint32) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := &u.spelling
	if s.rechecks == nil {
		s.rechecks = rate.NewLimiter(rechecksPerSecond, recheckBurst)
	}
	return !slices.Contains(s.proven[:], domain) && s.rechecks.Allow()
}

// useLowerCase turns random case off for an upstream, for lowerCaseFor. Only the first call for each upstream logs a warning.
func (r *Recursor) useLowerCase(u *remote, reason string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.spelling.lowerUntil.IsZero() {
		r.deps.Logger.Warn("an upstream DNS server gets names in lower case from now on, which makes its replies easier to forge; "+
			"update the server, or set dns_config.recursor_random_case to false", zap.Stringer("server", u.addr), zap.String("reason", reason))
	}
	u.spelling.lowerUntil = time.Now().Add(lowerCaseFor)
}
