package metrics

import "slices"

// Reading is one series of a gauge set.
type Reading struct {
	Labels []Label
	Value  float64
}

// GaugeSet registers gauges whose label values come and go. At each collection, the result of read replaces all series of
// the name. They do not count towards the limit of the registry, so read must bound them. It is not called while the filter
// excludes the name.
func (r *Registry) GaugeSet(name string, read func() []Reading) {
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
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sets = append(slices.DeleteFunc(r.sets, func(s *series) bool { return s.name == name }), all...)
	})
}
