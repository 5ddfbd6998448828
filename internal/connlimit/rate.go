package connlimit

import (
	"container/list"
	"io"
	"math"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Rate is a token-bucket rate limiter. A nil Rate allows everything.
type Rate struct{ limiter *rate.Limiter }

// NewRate returns a Rate that allows perSecond events per second, or nil (no limit) if perSecond
// is negative. A burst below 1 defaults to one second's worth of events.
func NewRate(perSecond float64, burst int) *Rate {
	if perSecond < 0 || math.IsInf(perSecond, 1) || math.IsNaN(perSecond) {
		return nil
	}
	switch {
	case perSecond == 0:
		burst = 0 // a rate of 0 allows nothing
	case burst < 1:
		burst = SecondsWorth(perSecond)
	}
	return &Rate{rate.NewLimiter(rate.Limit(perSecond), burst)}
}

// SecondsWorth returns the burst size that holds one second of events, and at least one event.
func SecondsWorth(perSecond float64) int { return int(min(max(perSecond, 1), math.MaxInt32)) }

// Allow reports whether an event may happen at time now and, if so, consumes a token.
func (r *Rate) Allow(now time.Time) bool { return r == nil || r.limiter.AllowN(now, 1) }

// LimitWriter wraps out in a writer that silently drops Write calls in excess of rate.
func LimitWriter(out io.Writer, rate *Rate) io.Writer { return &limitedWriter{out, rate} }

type limitedWriter struct {
	out  io.Writer
	rate *Rate
}

func (w *limitedWriter) Write(p []byte) (int, error) {
	if !w.rate.Allow(time.Now()) {
		return len(p), nil
	}
	return w.out.Write(p)
}

// maxSources is the maximum number of tracked addresses, which take about 2 MiB. Beyond that,
// the least recently seen address is evicted.
const maxSources = 8192

// sourceBits6 is the IPv6 prefix length that counts as one source, since a client usually
// controls a whole /64.
const sourceBits6 = 64

// Sources rate-limits each source address separately. A nil Sources allows everything.
type Sources struct {
	perSecond float64

	mu     sync.Mutex
	byAddr map[netip.Addr]*list.Element
	order  list.List // of *source, least recently seen first
}

type source struct {
	addr netip.Addr
	rate *Rate
}

// NewSources returns a limiter that allows each source perSecond events per second, or nil
// (no limit) if perSecond is negative.
func NewSources(perSecond float64) *Sources {
	if NewRate(perSecond, 0) == nil {
		return nil
	}
	return &Sources{perSecond: perSecond, byAddr: map[netip.Addr]*list.Element{}}
}

// Allow is like Rate.Allow for the given source address. Clients without a valid address are
// not limited.
func (s *Sources) Allow(from netip.Addr, now time.Time) bool {
	if s == nil || !from.IsValid() {
		return true
	}
	from = from.Unmap().WithZone("")
	if from.Is6() {
		if p, err := from.Prefix(sourceBits6); err == nil {
			from = p.Addr()
		}
	}
	return s.of(from).Allow(now)
}

func (s *Sources) of(addr netip.Addr) *Rate {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.byAddr[addr]; e != nil {
		s.order.MoveToBack(e)
		return e.Value.(*source).rate
	}
	if s.order.Len() >= maxSources {
		first := s.order.Front()
		delete(s.byAddr, s.order.Remove(first).(*source).addr)
	}
	one := &source{addr, NewRate(s.perSecond, 0)}
	s.byAddr[addr] = s.order.PushBack(one)
	return one.rate
}
