package metrics

import (
	"context"
	"math"
	"time"
)

// Summary is the JSON representation of one interval's metrics.
type Summary struct {
	Timestamp string // when the interval began
	Gauges    []GaugeValue
	Points    []PointValue
	Counters  []SampledValue
	Samples   []SampledValue
}

// GaugeValue is a gauge's current value.
type GaugeValue struct {
	Name   string
	Value  float64
	Labels map[string]string
}

// PointValue exists only for compatibility; Summary.Points is always empty.
type PointValue struct {
	Name   string
	Points []float64
}

// SampledValue summarizes a counter or timer over an interval.
type SampledValue struct {
	Name   string
	Count  int
	Rate   float64 // sum per second
	Sum    float64
	Min    float64
	Max    float64
	Mean   float64
	Stddev float64
	Labels map[string]string
}

// Summary summarizes the last complete interval, with the gauges' current values. If that
// interval has no counters or samples, it uses the one in progress instead, so that a newly
// started agent has something to show.
func (r *Registry) Summary() Summary {
	n := number(time.Now())
	out := r.summary(n - 1)
	if len(out.Counters)+len(out.Samples) == 0 {
		return r.summary(n)
	}
	return out
}

func (r *Registry) summary(n int64) Summary {
	out := Summary{
		Timestamp: time.Unix(0, n*int64(Interval)).UTC().String(),
		Gauges:    []GaugeValue{}, Points: []PointValue{}, Counters: []SampledValue{}, Samples: []SampledValue{},
	}
	if r == nil {
		return out
	}
	now := time.Now()
	for _, s := range r.visible() {
		s.mu.Lock()
		w, seen := s.interval(n)
		value, fresh := s.value, !s.touched.IsZero() && (s.own.Load() || now.Sub(s.touched) <= max(r.retention, 2*Interval))
		s.mu.Unlock()
		switch {
		case s.kind == gauge && fresh:
			out.Gauges = append(out.Gauges, GaugeValue{Name: s.name, Value: value, Labels: labelMap(s.labels)})
			if r.hostname != "" {
				out.Gauges = append(out.Gauges, GaugeValue{Name: r.hosted(s.name, r.hostname), Value: value, Labels: labelMap(s.labels)})
			}
		case s.kind == counter && seen:
			out.Counters = append(out.Counters, sampled(s, &w))
		case s.kind == sample && seen:
			out.Samples = append(out.Samples, sampled(s, &w))
		}
	}
	return out
}

func sampled(s *series, w *window) SampledValue {
	v := SampledValue{
		Name: s.name, Count: w.count, Rate: w.sum / Interval.Seconds(), Sum: w.sum, Min: w.lo, Max: w.hi,
		Mean: w.sum / float64(w.count), Labels: labelMap(s.labels),
	}
	if n := float64(w.count); n > 1 {
		// Rounding can make the variance slightly negative when all values are equal.
		v.Stddev = math.Sqrt(max(0, (n*w.squares-w.sum*w.sum)/(n*(n-1))))
	}
	return v
}

func labelMap(labels []Label) map[string]string {
	m := make(map[string]string, len(labels))
	for _, l := range labels {
		m[l.Name] = l.Value
	}
	return m
}

// Stream calls emit with a summary at the end of each interval. It returns emit's first error,
// or nil when ctx is done.
func (r *Registry) Stream(ctx context.Context, emit func(Summary) error) error {
	for {
		now := time.Now()
		n := number(now)
		t := time.NewTimer(time.Unix(0, (n+1)*int64(Interval)).Sub(now))
		select {
		case <-t.C:
			if err := emit(r.summary(n)); err != nil {
				return err
			}
		case <-ctx.Done():
			t.Stop()
			return nil
		}
	}
}
