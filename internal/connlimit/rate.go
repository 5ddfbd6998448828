package connlimit

import (
	"container/list"
	"io"
	"math"
	"net/netip"
	"sync"
	"time"
)

// Rate is a token-bucket rate limiter. A nil Rate allows everything.
type Rate struct {
	perSecond, burst float64

	mu    sync.Mutex
	level float64 // tokens in the bucket
	last  time.Time
}

// NewRate returns a Rate that allows perSecond events per second, or nil (no limit) if perSecond
// is negative. A burst below 1 defaults to one second's worth of events.
func NewRate(perSecond float64, burst int) *Rate {
	if perSecond < 0 || math.IsInf(perSecond, 1) || math.IsNaN(perSecond) {
		return nil
	}
	b := float64(burst)
	if burst < 1 {
		b = max(perSecond, 1)
	}
	if perSecond == 0 {
		b = 0 // a rate of 0 allows nothing
	}
	return &Rate{perSecond: perSecond, burst: b, level: b}
}

// Allow reports whether an event may happen at time now and, if so, consumes a token.
func (r *Rate) Allow(now time.Time) bool {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.last.IsZero() && now.After(r.last) {
		r.level = min(r.level+now.Sub(r.last).Seconds()*r.perSecond, r.burst)
	}
	if now.After(r.last) {
		r.last = now
	}
	if r.level < 1 {
		return false
	}
	r.level--
	return true
}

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

// maxSources is the maximum number of tracked addresses, which take about 1 MiB. Beyond that,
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

// Len returns the number of tracked sources.
func (s *Sources) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.order.Len()
}
