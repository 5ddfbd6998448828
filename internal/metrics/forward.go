package metrics

import (
	"slices"
	"time"
)

// Delta is what a series has recorded since the last call of Take. It lets one process report the metrics of another.
type Delta struct {
	Kind    uint8
	Name    string
	Labels  []Label
	Sum     float64   // the change of a counter or gauge, or the sum of a timer's samples
	Count   uint64    // how many samples a timer has taken
	Samples []float32 // a timer's most recent samples
}

// Take returns the changes of all counters, gauges and timers since the previous call. If whole is true, it returns each gauge's
// full value instead of its change. The registry must have no prefix and no other reader.
func (r *Registry) Take(whole bool) (all []Delta) {
	for _, s := range r.visible() {
		s.mu.Lock()
		d := Delta{Kind: uint8(s.kind), Name: s.name, Labels: s.labels, Sum: s.total - s.taken, Count: s.count}
		if s.kind != gauge {
			d.Samples = slices.Concat(s.last.values, s.now.values)
			s.taken, s.count, s.now, s.last = s.total, 0, window{}, window{}
		} else {
			if d.Sum = s.value; !whole {
				d.Sum -= s.taken
			}
			s.taken = s.value
		}
		if d.Sum != 0 || d.Count > 0 || whole || !s.reported {
			all = append(all, d)
		}
		s.reported = true
		s.mu.Unlock()
	}
	return all
}

// Add records a Delta that was taken from another registry.
func (r *Registry) Add(d Delta) {
	if kind(d.Kind) > sample || !finite(d.Sum) {
		return
	}
	s := r.get(kind(d.Kind), d.Name, d.Labels, true)
	if s == nil || s.hidden.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch total, count := s.total+d.Sum, s.count+d.Count; s.kind {
	case gauge:
		s.value, s.touched = s.value+d.Sum, time.Now()
	case counter:
		if d.Sum > 0 {
			s.addLocked(d.Sum)
		}
	default:
		for _, v := range d.Samples {
			s.addLocked(float64(v))
		}
		s.total, s.count = total, count
	}
}

func (d Delta) IsGauge() bool { return kind(d.Kind) == gauge }
