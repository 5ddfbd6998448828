package answers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/history"
	"consul.internal/server/backend"
	"consul.internal/view"
)

const (
	// monitorStep is how often the Monitor looks at the leader, the datacenters and the services that have changed.
	monitorStep = time.Second
	// Every pollSteps, it also resolves up to maxPolled services that depend on other datacenters.
	pollSteps, maxPolled = 5, 1000
	// behindAfter is the age of the state from which the record has a gap. An election takes less.
	behindAfter = 5 * time.Second
	// servicesPerTurn is how many services are resolved in one turn at the CPU.
	servicesPerTurn = 64
)

// MonitorDeps are what a Monitor needs beside the Backend.
type MonitorDeps struct {
	Directory   *view.Directory
	MemberName  func(id string) string
	OnlyPassing bool // as in this server's DNS
}

// Monitor adds to the history what no log entry says: who leads, which datacenters are lost, and what the clients of each service get.
// It also tells the history when this server is behind. Every server runs one.
type Monitor struct {
	b    *backend.Backend
	deps MonitorDeps
	log  *history.Log

	mu      sync.Mutex
	touched map[string]bool   // folded names of services
	covered map[string]string // the services that are down, but whose clients are served; by folded name

	// Only Run uses these fields.
	names    *nameResolver
	services map[string][]string  // the tags of each service that exists, or has a name in an unusual state
	leads    map[string][]string  // the other services to which a service's rules lead
	sources  map[string][]string  // the reverse of leads; nil if it is outdated
	polled   map[string]time.Time // the services that depend on other datacenters, with the time of their last resolution
	unknown  map[string]time.Time // since when a name of a service has been unknown
	lost     map[string]bool      // by datacenter
}

func NewMonitor(b *backend.Backend, deps MonitorDeps) *Monitor {
	return &Monitor{
		b: b, deps: deps, log: b.Store.State().History(), names: newNameResolver(b, deps), touched: map[string]bool{}, covered: map[string]string{},
		services: map[string][]string{}, leads: map[string][]string{}, polled: map[string]time.Time{}, unknown: map[string]time.Time{},
	}
}

// Touch notes the services of a batch that the Directory has applied. It does not block. A reset begins a gap, after which all services
// are resolved anyway.
func (m *Monitor) Touch(b changefeed.Batch) {
	if b.Reset {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range b.Changes {
		if c.Instance != nil {
			m.touched[catalog.Fold(c.Instance.Service.Name)] = true
		} else if c.Resolver != nil {
			m.touched[catalog.Fold(c.Resolver.Service)] = true
		}
	}
}

// Run observes until ctx is done.
func (m *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(monitorStep)
	defer tick.Stop()
	for step := 0; ; step++ {
		select {
		case <-tick.C:
			m.observe(ctx, step%pollSteps == 0)
		case <-ctx.Done():
			return
		}
	}
}

func (m *Monitor) observe(ctx context.Context, polls bool) {
	now, age := time.Now(), m.b.Store.Age()
	if age > behindAfter || !m.deps.Directory.Ready() {
		m.log.Interrupt(history.Behind)
		m.observeLeader(now)
		m.log.Confirm(time.Time{}, now, false)
		return
	}
	restarts := m.log.HasGap()
	m.observeLeader(now)
	verdictChanged := m.observeDatacenters(now)
	for part := range slices.Chunk(m.due(restarts, polls || verdictChanged), servicesPerTurn) {
		rows := 0
		for _, name := range part {
			if svc := m.deps.Directory.Service(name); svc != nil {
				rows += (1 + len(svc.Instances)) * (1 + len(m.services[name]))
			}
		}
		err := cpu.Run(ctx, cpu.Rows(rows, ""), func() {
			for _, name := range part {
				m.observeService(ctx, name, now)
			}
		})
		if err != nil || ctx.Err() != nil {
			return
		}
	}
	m.log.Confirm(now.Add(-age), now, restarts)
}

func (m *Monitor) observeLeader(now time.Time) {
	c := history.Change{At: now, Kind: history.Leader, Verb: history.Lost, To: catalog.Critical}
	if id := m.b.Store.LeaderID(); id != "" {
		c.Verb, c.To, c.Name, c.Detail = history.Elected, catalog.Passing, cmp.Or(m.deps.MemberName(id), id), id
	}
	m.log.Observe(c)
}

// observeDatacenters reports whether a verdict has changed.
func (m *Monitor) observeDatacenters(now time.Time) (changed bool) {
	list := m.b.Roster(view.NoWait())
	m.names.roster = list
	lost := map[string]bool{}
	for _, dc := range list.All() {
		if dc != m.b.Config.Datacenter {
			st, _ := m.b.Names.State(view.NoWait(), dc) // st.Lost is valid even after an error
			lost[dc] = st.Lost
		}
	}
	if maps.Equal(lost, m.lost) && !m.log.HasGap() {
		return false
	}
	m.lost = lost
	for _, dc := range slices.Sorted(maps.Keys(lost)) {
		c := history.Change{At: now, Kind: history.Datacenter, Name: dc, Verb: history.Back, To: catalog.Passing}
		if lost[dc] {
			c.Verb, c.To = history.Lost, catalog.Critical
		}
		m.log.Observe(c)
	}
	for _, last := range m.log.Unusual(history.Datacenter) {
		if _, listed := lost[last.Name]; !listed && !list.Partial {
			m.log.Observe(history.Change{At: now, Kind: history.Datacenter, Name: last.Name, Verb: history.Deleted})
		}
	}
	return true
}

// due returns the folded names of the services to resolve now.
func (m *Monitor) due(all, polls bool) []string {
	m.mu.Lock()
	touched := slices.Collect(maps.Keys(m.touched))
	clear(m.touched)
	m.mu.Unlock()
	if all {
		for _, c := range m.log.Unusual(history.Name) {
			m.services[c.Service] = withTag(m.services[c.Service], c.ID)
		}
		for svc := range m.deps.Directory.Services() {
			touched = append(touched, catalog.Fold(svc.Name))
		}
		touched = slices.AppendSeq(touched, maps.Keys(m.services))
	}
	if slices.Contains(touched, catalog.AllServices) { // it decides about the services that have no instance
		touched = slices.AppendSeq(touched, maps.Keys(m.polled))
	}
	if polls {
		longestAgo := func(a, b string) int { return cmp.Or(m.polled[a].Compare(m.polled[b]), cmp.Compare(a, b)) }
		touched = append(touched, slices.SortedFunc(maps.Keys(m.polled), longestAgo)[:min(len(m.polled), maxPolled)]...)
	}
	if len(touched) == 0 {
		return nil
	}
	if m.sources == nil {
		m.sources = map[string][]string{}
		for from, targets := range m.leads {
			for _, to := range targets {
				m.sources[to] = append(m.sources[to], from)
			}
		}
	}
	due := reach(touched, m.sources)
	delete(due, catalog.AllServices)
	return slices.Sorted(maps.Keys(due))
}
