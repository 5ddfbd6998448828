package datacenters

import (
	"strings"

	"consul.internal/internal/metrics"
	"consul.internal/model/condition"
	"consul.internal/view"
)

// FullCopy describes an agent's copy of all names of one datacenter.
type FullCopy struct {
	Datacenter string
	view.FullStats
}

// FullCopies describes the complete catalog copies that the agent should keep.
// A client agent copies the local datacenter, and a server copies every remote datacenter.
func (w *Views) FullCopies() []FullCopy {
	if own, client := w.deps.Own.(*view.Mirror); client {
		return []FullCopy{{w.cfg.Datacenter, own.Stats().Full}}
	}
	all := []FullCopy{}
	for _, dc := range w.Mirrored() {
		if st, ok := w.Stats(dc); ok {
			all = append(all, FullCopy{dc, st.Full})
		}
	}
	return all
}

// Copied is like Service for a remote datacenter, but reads only its full copy. It neither waits nor subscribes.
func (w *Views) Copied(dc, name string) (*view.Service, view.State, error) {
	m := w.mirrorOf(dc)
	if m == nil {
		return nil, view.State{}, view.ErrNoCopy
	}
	svc, st, ok := m.Copied(name)
	if !ok {
		return nil, st, view.ErrNoCopy
	}
	return svc, st, w.checkAge(st)
}

// PublishMetrics registers the metrics of the full copies.
func (w *Views) PublishMetrics(r *metrics.Registry) {
	r.OnCollect(func() {
		states, bytes := map[view.FullState]int{}, 0
		for _, c := range w.FullCopies() {
			states[c.State]++
			bytes += c.Bytes
		}
		for _, state := range view.FullStates() {
			r.Gauge(metrics.DNSFullCopies, metrics.Label{Name: "state", Value: string(state)}).Set(float64(states[state]))
		}
		r.Gauge(metrics.DNSFullCopyBytes).Set(float64(bytes))
	})
}

// FullCopies is the body of GET /v1/agent/full-copies.
type FullCopies []FullCopy

// Conditions reports whether the agent could answer all names during an outage, or only the names that were looked up before.
func (copies FullCopies) Conditions() (l condition.List) {
	byState := map[view.FullState][]string{}
	names, bytes := 0, 0
	for _, c := range copies {
		if c.Complete {
			c.State, names, bytes = view.FullCurrent, names+c.Names, bytes+c.Bytes
		}
		byState[c.State] = append(byState[c.State], c.Datacenter)
	}
	for _, state := range view.FullStates() {
		if len(byState[state]) == 0 {
			continue
		}
		const asked = "during an outage, this agent can resolve only those names of %s that it has looked up before or prefetches: %s"
		dcs := strings.Join(byState[state], ", ")
		switch why, remedy := withoutCopy(state); {
		case state == view.FullCurrent:
			l.Pass("names",
				"this agent keeps all names of %s that its DNS token may read (%d names, %.1f MiB)", dcs, names, float64(bytes)/(1<<20))
		case remedy == "":
			l.Pass("names", asked, dcs, why)
		default:
			l.Add(condition.NoFullCopy.Detailed(remedy), asked, dcs, why)
		}
	}
	return l
}

// withoutCopy explains why the agent has no full copy of a datacenter's names. remedy is "" if there is nothing for the operator to
// do.
func withoutCopy(state view.FullState) (why, remedy string) {
	switch state {
	case view.FullOff:
		return "full_copy.memory_mb is 0", ""
	case view.FullNames:
		return "the datacenter has too many names", "raise full_copy.client_names on the servers, if every client agent can hold them"
	case view.FullPushes:
		return "the datacenter changes too often for its number of agents", "raise full_copy.client_pushes on the servers, or add servers"
	case view.FullMemory:
		return "the names do not all fit into full_copy.memory_mb", "raise full_copy.memory_mb, or list the important services in federation.prefetch"
	case view.FullToken:
		return "the servers refuse its DNS token", "set a valid acl.tokens.dns"
	case view.FullNoRelay:
		return "the server that relays them has no copy", "run consul doctor on that server; consul federation status shows which one it is"
	}
	return "it has not loaded all names yet", ""
}
