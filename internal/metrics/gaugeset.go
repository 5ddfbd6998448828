package metrics

import "slices"

// GaugeSeries is one series of a gauge set.
type GaugeSeries struct {
	Labels []Label
	Value  float64
}

// GaugeSet registers a gauge whose label values change over time. At each collection, the result of read replaces all series with
// that name. These series do not count towards maxSeries, so read must limit their number. While the filter excludes the name, read
// is not called.
func (r *Registry) GaugeSet(name string, read func() []GaugeSeries) {
	if r == nil {
		return
	}
	if r.prefix != "" {
		name = r.prefix + "." + name
	}
	r.OnCollect(func() {
		var all []*series
		if r.filter.Load().keeps(name) {
			for _, v := range read() {
				s := &series{kind: gauge, name: name, labels: v.Labels}
				s.own.Store(true)
				s.set(v.Value)
				all = append(all, s)
			}
		}
		slices.SortFunc(all, compareSeries)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sets = append(slices.DeleteFunc(slices.Clone(r.sets), func(s *series) bool { return s.name == name }), all...)
	})
}
