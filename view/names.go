package view

import (
	"cmp"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/lookups"
)

// Names lists the services of a datacenter, including those that have only rules.
type Names struct {
	State
	// Services is in no order. It may repeat a name, or contain a name that is gone.
	Services []string
	// Complete is set if no name was missing at the last contact with a server.
	Complete bool
	// Pushed is set if new names arrive by themselves.
	Pushed bool
	// Connected is set if a server could be asked for the names.
	Connected bool
}

// ServiceNames returns the services that l's filter allows.
func (l *Local) ServiceNames() (Names, error) {
	lf := l.currentFilter()
	st, err := l.state("", lf.session)
	names := Names{State: st, Complete: true, Pushed: true}
	if err = cmp.Or(err, lf.err); err != nil {
		return names, err
	}
	for s := range l.dir.Services() {
		if lf.filter.allowsAll() || lf.filter.Service(s.Name) {
			names.Services = append(names.Services, s.Name)
		}
	}
	return names, nil
}

// ServiceNames returns the services of the full copy, and those that were looked up. It never fails.
func (m *Mirror) ServiceNames() (Names, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := Names{State: m.freshness(), Complete: m.full.proof != nil, Pushed: m.full.state == FullCurrent, Connected: m.upstream.connected()}
	if names.Complete && (names.Pushed || !names.Connected) {
		names.State = m.stateAt(m.full.proof, time.Now())
	}
	for s, n := range m.full.names {
		if s.Kind == KindService {
			names.Services = append(names.Services, n.service.Name)
		}
	}
	for s, e := range m.entries.bySubject {
		if v := e.value.Load(); s.Kind == KindService && v != nil && v.service != nil && m.full.names[s] == nil {
			names.Services = append(names.Services, v.service.Name)
		}
	}
	return names, nil
}

// Presence says whether a service exists, whatever the filter allows. name must be folded.
func (l *Local) Presence(name string) lookups.Presence {
	switch {
	case !l.dir.names.lacks(KindService, []byte(name)):
		return lookups.Found
	case !l.dir.Ready():
		return lookups.Unsure
	}
	return lookups.Missing
}

// Presence says whether a service exists according to the name index. It asks no server. name must be folded.
func (m *Mirror) Presence(name string) lookups.Presence {
	switch index := m.index.published.Load(); {
	case index != nil && index.hashes.has(hashOf(KindService, []byte(name))):
		return lookups.Found
	case index == nil || m.stateAt(index.proof, time.Now()).Stale:
		return lookups.Unsure
	}
	return lookups.Missing
}

// ErrNoCopy means that a lookup in a full copy cannot tell whether a service exists.
var ErrNoCopy = fault.Newf(fault.Unavailable, "this server has no full copy of the datacenter")

// Copied returns a service from the full copy, and subscribes to nothing. Its state is stale while the datacenter is cut off. ok is false
// if the mirror has no complete copy, or knows that the copy is behind.
func (m *Mirror) Copied(name string) (_ *Service, _ State, ok bool) {
	st := m.judged(m.freshness(), nil)
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := &m.full; f.proof == nil || f.former.Load() || (f.state != FullCurrent && !st.Stale) {
		return nil, st, false
	}
	return m.full.content(ServiceSubject(name)).service, st, true
}
