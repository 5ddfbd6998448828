package cpu

import (
	"time"

	"consul.internal/internal/metrics"
)

const (
	// longWait is the wait for a turn that Limiter.Delay reports. Shorter waits are normal whenever two lists meet.
	longWait = time.Second
	// remembered is how long Limiter.Delay reports the last long wait.
	remembered = 5 * time.Minute
)

// Delay describes the recent long waits for a turn. It is zero if there were none.
type Delay struct {
	Count   int
	Longest time.Duration
	Last    time.Time
}

func (d Delay) with(wait time.Duration) Delay {
	if time.Since(d.Last) > remembered {
		d = Delay{}
	}
	if wait >= longWait {
		d = Delay{Count: d.Count + 1, Longest: max(d.Longest, wait), Last: time.Now()}
	}
	return d
}

// noteWait records a wait that has ended. The caller holds l.mu.
func (l *Limiter) noteWait(q *queue, wait time.Duration) {
	q.waits.ObserveN(wait, 1)
	l.delay = l.delay.with(wait)
}

// Delay returns the recent long waits, including those that have not ended.
func (l *Limiter) Delay() Delay {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.delay.with(0)
	for _, q := range l.queues {
		for _, w := range q.waiting {
			d = d.with(time.Since(w.since))
		}
	}
	return d
}

// Waiting returns the number of computations that wait for a turn.
func (l *Limiter) Waiting(c Class) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queues[c].waiting)
}

// PublishMetrics makes l report its waits to r.
func (l *Limiter) PublishMetrics(r *metrics.Registry) {
	r.OnCollect(func() { r.Gauge(metrics.CPUTurns).Set(float64(l.turns())) })
	for c := range classes {
		label := metrics.Label{Name: "class", Value: c.String()}
		r.OnCollect(func() { r.Gauge(metrics.CPUWaiting, label).Set(float64(l.Waiting(c))) })
		waits := r.Histogram(metrics.CPUTurnWait, label)
		l.mu.Lock()
		l.queues[c].waits = waits
		l.mu.Unlock()
	}
}
