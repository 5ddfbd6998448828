package metrics

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	gometrics "github.com/hashicorp/go-metrics"
)

// Label distinguishes series that share a name.
type Label = gometrics.Label

// Registry holds an agent's metrics. It is safe for concurrent use. A nil Registry records
// nothing.
type Registry struct {
	prefix    string
	hostname  string
	retention time.Duration
	filter    atomic.Pointer[Filter]
	refused   atomic.Uint64 // attempts to create a series beyond maxSeries

	mu     sync.RWMutex
	series map[string]*series
	sets   []*series // the series that GaugeSet callbacks returned last, set after set; never modified
	pruned time.Time // when prune last ran

	collect    sync.Mutex // held while collectors run
	collected  time.Time
	collectors []func()
	process    process
}

func New(cfg Config) *Registry {
	r := &Registry{prefix: cfg.Prefix, hostname: cfg.Hostname, retention: cfg.Retention, series: map[string]*series{}}
	r.filter.Store(&cfg.Filter)
	return r
}

// hosted inserts host after the prefix in a gauge's name.
func (r *Registry) hosted(name, host string) string {
	return strings.TrimPrefix(r.prefix+"."+host+"."+strings.TrimPrefix(strings.TrimPrefix(name, r.prefix), "."), ".")
}

// SetFilter replaces the filter and applies it to existing series.
func (r *Registry) SetFilter(f Filter) {
	if r == nil {
		return
	}
	r.filter.Store(&f)
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, s := range r.series {
		s.hidden.Store(!f.keeps(s.name))
	}
}

// OnCollect registers a callback that updates gauges just before metrics are reported.
func (r *Registry) OnCollect(set func()) {
	if r == nil {
		return
	}
	r.collect.Lock()
	defer r.collect.Unlock()
	r.collectors = append(r.collectors, set)
}

// refresh runs the OnCollect callbacks, at most once per collectPause.
func (r *Registry) refresh() {
	r.collect.Lock()
	defer r.collect.Unlock()
	if now := time.Now(); now.Sub(r.collected) >= collectPause {
		r.collected = now
		for _, set := range r.collectors {
			set()
		}
		if n := r.refused.Load(); n > 0 {
			r.Gauge(SeriesRefused).Set(float64(n))
		}
	}
}

// Counter returns the counter with the given name and labels, creating it if necessary.
func (r *Registry) Counter(name string, labels ...Label) *Counter {
	return (*Counter)(r.get(counter, name, labels, true))
}

// Gauge returns the gauge with the given name and labels, creating it if necessary.
func (r *Registry) Gauge(name string, labels ...Label) *Gauge {
	return (*Gauge)(r.get(gauge, name, labels, true))
}

// Timer returns the timer with the given name and labels, creating it if necessary. Timers
// report milliseconds.
func (r *Registry) Timer(name string, labels ...Label) *Timer {
	return (*Timer)(r.get(sample, name, labels, true))
}

// get returns or creates a series. It returns nil if there are too many.
func (r *Registry) get(k kind, name string, labels []Label, own bool) *series {
	if r == nil {
		return nil
	}
	id := appendIdentity(make([]byte, 0, 256), k, name, labels) // on the stack: a lookup allocates nothing
	r.mu.RLock()
	s := r.series[string(id)]
	r.mu.RUnlock()
	if s != nil {
		if own && !s.own.Load() { // a library created the series first
			s.own.Store(true)
		}
		return s
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s = r.series[string(id)]; s != nil {
		return s
	}
	if len(r.series) >= maxSeries && !r.prune() {
		r.refused.Add(1)
		return nil
	}
	if r.prefix != "" {
		name = r.prefix + "." + name
	}
	s = &series{kind: k, name: strings.Clone(name), labels: slices.Clone(labels)}
	s.own.Store(own)
	s.hidden.Store(!r.filter.Load().keeps(name))
	r.series[string(id)] = s
	return s
}

// remove deletes a series.
func (r *Registry) remove(k kind, name string, labels ...Label) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.series, string(appendIdentity(nil, k, name, labels)))
}

// prune removes series that libraries no longer update and reports whether that made room. It
// scans every series, so it runs at most once per Interval.
func (r *Registry) prune() bool {
	now := time.Now()
	if now.Sub(r.pruned) < Interval {
		return false
	}
	r.pruned = now
	for id, s := range r.series {
		if s.expired(now, max(r.retention, Interval)) {
			delete(r.series, id)
		}
	}
	return len(r.series) < maxSeries
}

// appendIdentity appends the Registry.series key for a series. NUL bytes separate its parts.
func appendIdentity(b []byte, k kind, name string, labels []Label) []byte {
	b = append(append(b, byte('0'+k)), name...)
	for _, l := range labels {
		b = append(append(append(append(b, 0), l.Name...), 0), l.Value...)
	}
	return b
}

// visible returns the series that the filter selects, sorted by name and labels.
func (r *Registry) visible() []*series {
	r.refresh()
	r.mu.RLock()
	list, sets := make([]*series, 0, len(r.series)+len(r.sets)), r.sets
	for _, s := range r.series {
		if !s.hidden.Load() {
			list = append(list, s)
		}
	}
	r.mu.RUnlock()
	slices.SortFunc(list, compareSeries)
	for len(sets) > 0 { // a set can have thousands of series, so each is sorted once
		n := sort.Search(len(sets), func(i int) bool { return sets[i].name != sets[0].name })
		at, _ := slices.BinarySearchFunc(list, sets[0], compareSeries)
		list, sets = slices.Insert(list, at, sets[:n]...), sets[n:]
	}
	return list
}

func compareSeries(a, b *series) int {
	if a.name != b.name {
		return strings.Compare(a.name, b.name)
	}
	return slices.CompareFunc(a.labels, b.labels, func(x, y Label) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), strings.Compare(x.Value, y.Value))
	})
}
