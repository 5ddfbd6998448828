// Package sources reports the status of an agent's sources of catalog entries, such as its container engine.
package sources

import (
	"slices"
	"sync"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/internal/reconcile"
	"consul.internal/model/condition"
)

// Source is an element of the reply to GET /v1/agent/sources.
type Source struct {
	Name string
	reconcile.Status
}

// Set has the sources that an agent runs. The zero value is empty, and it is safe for concurrent use.
type Set struct {
	mu  sync.Mutex
	all []entry
}

type entry struct {
	name   string
	status func() reconcile.Status
}

// Add adds a source. Its name appears in the API, in doctor and as a label of metrics.
func (s *Set) Add(name string, status func() reconcile.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, entry{name, status})
}

// List returns the sources in the order in which they were added. Neither the result nor any Problems slice is nil.
func (s *Set) List() []Source {
	s.mu.Lock()
	all := slices.Clone(s.all)
	s.mu.Unlock()
	out := make([]Source, len(all))
	for i, e := range all {
		out[i] = Source{e.name, e.status()}
		out[i].Problems = append([]reconcile.Problem{}, out[i].Problems...)
	}
	return out
}

// PublishMetrics exports the status of every source to r, including sources that are added later.
func (s *Set) PublishMetrics(r *metrics.Registry) {
	r.OnCollect(func() {
		for _, source := range s.List() {
			name, compared := metrics.Label{Name: "source", Value: source.Name}, !source.Compared.IsZero()
			r.Gauge(metrics.SourceUp, name).SetBool(compared && source.Error == "")
			r.Gauge(metrics.SourceEntries, name).Set(float64(source.Entries))
			r.Gauge(metrics.SourceProblems, name).Set(float64(source.Troubled))
			r.Counter(metrics.SourceWritten, name).Reach(source.Written)
			r.Counter(metrics.SourceRemoved, name).Reach(source.Removed)
			r.Counter(metrics.SourceFailures, name).Reach(source.Failures)
			if compared {
				r.Gauge(metrics.SourceAge, name).Set(time.Since(source.Compared).Seconds())
			}
		}
	})
}

// Conditions reports whether the source can be read, and lists its objects that have a problem.
func (s Source) Conditions() (l condition.List) {
	switch {
	case s.Error != "":
		l.Add(condition.SourceFails, "%s cannot be read, so its entries stay as they are: %s", s.Name, s.Error)
	case s.Compared.IsZero():
		l.Add(condition.SourceUnread, "%s has not been read yet", s.Name)
	default:
		l.Pass("sources", "%s is current (entries: %d)", s.Name, s.Entries)
	}
	for _, problem := range s.Problems {
		l.Add(condition.SourceObjectInvalid, "%s: %s: %s", s.Name, problem.Object, problem.Error)
	}
	if more := s.Troubled - len(s.Problems); more > 0 {
		l.Add(condition.SourceObjectInvalid, "%s has more objects with a problem: %d", s.Name, more)
	}
	return l
}
