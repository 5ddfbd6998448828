package judge

import (
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/test/judge/model"
	"consul.internal/view"
)

// This file measures for how long the names across the uplink are stale. Answers are too rare for that: three stale ones in a row can
// belong to one long spell, or to three short ones.

// watchViews records each change of the agents' model.View, until ctx is done.
func (w *world) watchViews(ctx context.Context) {
	last := make([]model.View, len(w.machines))
	for w.rest(ctx, sceneInterval) {
		delayed := w.net.Delayed(sceneInterval)
		w.mu.Lock()
		for i, m := range w.machines {
			v := last[i]
			if !m.frozen {
				v = w.viewOf(m)
			}
			v.At, v.Agent, v.Delayed = last[i].At, last[i].Agent, delayed[*m.nic.Load()]
			if v != last[i] {
				v.At, v.Agent = w.now(), m.index
				last[i], w.record.Views = v, append(w.record.Views, v)
			}
		}
		w.mu.Unlock()
	}
}

// viewOf reads the views of a machine that is not frozen. The caller holds w.mu.
func (w *world) viewOf(m *machine) (v model.View) {
	for dc := range w.layout.datacenters() {
		if m.agent == nil || !w.layout.crosses(m.DC, dc) {
			continue
		}
		v.Stale[dc] = m.agent.Views.Status(dc.String()).Stale
		if m.Server {
			stats, _ := m.agent.Views.Stats(dc.String()) // without a mirror there is no copy
			v.Uncopied[dc] = stats.Full.State != view.FullCurrent
		}
	}
	return v
}

// crosses reports whether the far or narrow uplink is between two datacenters.
func (l *Layout) crosses(a, b model.Datacenter) bool {
	return a != b && (slices.Contains(l.remote(), a) || slices.Contains(l.remote(), b))
}

// lagging returns the datacenters across the uplink whose names a machine holds as stale at this instant. A prepared query also depends
// on the servers that may have executed it. The caller holds w.mu.
func (w *world) lagging(m *machine, name *model.Name) (stale [model.Datacenters]bool) {
	for _, other := range w.machines {
		decides := other == m || (name.Query && other.Server && other.DC == m.DC)
		if !decides || other.agent == nil || other.frozen || !hasUplink(w.layout) {
			continue
		}
		for dc := range w.layout.datacenters() {
			status := other.agent.Views.Status(dc.String())
			stale[dc] = stale[dc] || (status.Heard && status.Stale)
		}
	}
	return stale
}

// repetition identifies a name that an agent is being asked for again.
type repetition struct {
	agent int
	name  string
}

// measureSpell asks again and again for a name that is marked as stale although its views are current, until the mark is gone or has
// lasted too long.
func (w *world) measureSpell(ctx context.Context, wg *sync.WaitGroup, m *machine, a *model.Answer) {
	key := repetition{m.index, a.Name.ID()}
	if !a.IsMarked() || !w.beginRepetition(m, a.Name, key) {
		return
	}
	end := a.Asked + model.FarUplink().Spell + time.Second
	wg.Go(func() {
		for a.IsMarked() && w.now() < end && w.rest(ctx, model.RepeatPause) {
			a = w.askOnce(ctx, m, model.Answer{Name: a.Name, Repeated: true})
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.repeated, key)
	})
}

// beginRepetition reports whether a name crosses the uplink, has only current views, and is not being repeated yet. It then notes key.
func (w *world) beginRepetition(m *machine, name *model.Name, key repetition) bool {
	if !slices.ContainsFunc(name.Targets, func(x model.Target) bool { return w.layout.crosses(m.DC, x.DC) }) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	stale := func(x model.Target) bool { return x.DC != m.DC && m.agent.Views.Status(x.DC.String()).Stale }
	if w.repeated[key] || m.agent == nil || m.frozen || slices.ContainsFunc(name.Targets, stale) {
		return false
	}
	w.repeated[key] = true
	return true
}
