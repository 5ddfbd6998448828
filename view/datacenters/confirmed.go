package datacenters

import (
	"context"
	"maps"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

const (
	// replacementPause is the least time between two searches for displaced names.
	replacementPause = time.Second
	// replacementRetry is the pause after a replacement could not be fetched.
	replacementRetry = 5 * time.Second
)

// KeepReplacements continues LoadReplacements for the drains that this agent has confirmed, until ctx is done. A name can come to depend
// on a drained instance at any time: a service is registered on the node, its other instances fail, or the agent gets its first copy.
// It looks up only services that have changed, so their subscriptions end as usual.
func (w *Views) KeepReplacements(ctx context.Context, confirmed func() []arrival.Change, from func() resolve.Name) {
	w.OnChange(func(_ string, s view.Subject) { w.noteCopy(s) })
	if m := w.mirrorOf(""); m != nil {
		m.OnFullChange(w.noteCopy)
	}
	var done map[drainedCopy]bool
	for {
		pause, complete := replacementPause, true
		if drains := confirmed(); len(drains) > 0 {
			done, complete = w.replaceChanged(ctx, drains, done, from())
		}
		if !complete {
			pause = replacementRetry
			notify.Signal(w.copied)
		}
		sleep.For(ctx, pause)
		select {
		case <-w.copied:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
	}
}

func (w *Views) noteCopy(s view.Subject) {
	if s.Kind == view.KindService || s.Kind == view.KindEndpoints {
		notify.Signal(w.copied)
	}
}

// drainedCopy is one version of a service under one drain.
type drainedCopy struct {
	drain   string
	subject view.Subject
	index   uint64
}

// replaceChanged fetches the replacements for the copies that are not in before. It returns the copies that now have theirs.
func (w *Views) replaceChanged(ctx context.Context, drains []arrival.Change, before map[drainedCopy]bool, from resolve.Name) (
	done map[drainedCopy]bool, complete bool) {
	done, complete = map[drainedCopy]bool{}, true
	byDatacenter := map[string]map[string]copies{}
	for _, c := range drains {
		if byDatacenter[c.Datacenter] == nil {
			byDatacenter[c.Datacenter] = w.held(ctx, &arrival.Change{Datacenter: c.Datacenter, AllServices: true}).byDrain()
		}
		held := byDatacenter[c.Datacenter][c.Drain.ID]
		version := func(s view.Subject) drainedCopy { return drainedCopy{c.Drain.ID, s, held[s].Index} }
		changed := maps.Clone(held)
		maps.DeleteFunc(changed, func(s view.Subject, _ *view.Service) bool { return before[version(s)] })
		loaded := w.loadReplacements(ctx, &c, changed, from)
		complete = complete && loaded
		for s := range held {
			done[version(s)] = loaded || changed[s] == nil
		}
	}
	return done, complete
}

// byDrain groups the copies by the IDs of their drains.
func (all copies) byDrain() map[string]copies {
	groups := map[string]copies{}
	for subject, s := range all {
		if s == nil || s.Rules == nil {
			continue
		}
		for _, d := range s.Rules.Drains {
			if groups[d.ID] == nil {
				groups[d.ID] = copies{}
			}
			groups[d.ID][subject] = s
		}
	}
	return groups
}
