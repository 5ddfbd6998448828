package observe

import (
	"sync"
	"time"
)

const (
	// Step is the time between two samples of a History.
	Step = 10 * time.Second
	// Span is the length of time that a History covers.
	Span = time.Hour
)

// Totals counts replies.
type Totals struct {
	Replies uint64
	Missing uint64 // NXDOMAIN
	Failed  uint64 // other errors, such as SERVFAIL and REFUSED
	Stale   uint64
}

// Sample holds the counters of a server at one time.
type Sample struct {
	At time.Time
	Totals
	Overload  Overload
	Restarted bool // this is the first sample of a server that has inherited its sockets
}

// Period counts the replies sent between two samples.
type Period struct {
	From, To time.Time
	Totals
}

// Since returns the reply counts between an earlier sample and s.
func (s Sample) Since(earlier Sample) Period {
	return Period{earlier.At, s.At, Totals{
		s.Replies - earlier.Replies, s.Missing - earlier.Missing, s.Failed - earlier.Failed, s.Stale - earlier.Stale,
	}}
}

// Rate converts n events during the period to a rate per second. A period shorter than a second counts as one second.
func (p Period) Rate(n uint64) float64 { return float64(n) / max(1, p.To.Sub(p.From).Seconds()) }

// History keeps the samples of the last hour, in 32 KB. The zero value is empty.
type History struct {
	mu      sync.Mutex
	samples [Span/Step + 1]Sample
	added   int
}

// Add stores a sample in place of the oldest one.
func (h *History) Add(s Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples[h.added%len(h.samples)] = s
	h.added++
}

// Traffic returns the stored samples, followed by a current sample from now(). It calls now() under the lock, so that no stored
// sample can be newer.
func (h *History) Traffic(now func() Sample) Traffic {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(Traffic, 0, len(h.samples)+1)
	for i := max(0, h.added-len(h.samples)); i < h.added; i++ {
		out = append(out, h.samples[i%len(h.samples)])
	}
	return append(out, now())
}

// Traffic is a list of samples, oldest first.
type Traffic []Sample

// Last returns the shortest period that ends with the newest sample and lasts at least d. If t covers less than d, Last returns the
// period of all samples.
func (t Traffic) Last(d time.Duration) Period {
	if len(t) == 0 {
		return Period{}
	}
	return t[len(t)-1].Since(t.tail(d)[0])
}

// tail returns the samples of the period that Last describes. t must not be empty.
func (t Traffic) tail(d time.Duration) Traffic {
	i := len(t) - 1
	newest := t[i]
	for i > 0 && newest.At.Sub(t[i].At) < d {
		i--
	}
	return t[i:]
}

// PerSecond returns the replies per second over the last 10 to 20 seconds.
func (t Traffic) PerSecond() float64 {
	p := t.Last(Step)
	return p.Rate(p.Replies)
}
