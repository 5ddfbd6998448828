// Package reconcile keeps the entries of a target in sync with the list that a source provides.
//
// It has three rules:
//   - An event only triggers a comparison with the full list, so a missed event does no harm.
//   - While the source is unresponsive, an entry is removed only if the source has reported that it ended.
//   - Only entries that Target.Owned returns are ever removed.
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// List is the complete content of a source.
type List[K comparable, V any] struct {
	Wanted map[K]V
	// Keep reports whether to keep an entry that is missing from Wanted because its source object could not be read. Keep may be
	// nil.
	Keep func(K, V) bool
	// Problems holds the errors of individual objects, keyed by a readable name such as "container web".
	Problems map[string]error
	// Outdated, if non-nil, says why part of the list is stale. The list is still applied, but the comparison counts as failed.
	Outdated error
}

// Change is one difference between a source and its target.
type Change[K comparable, V any] struct {
	Key    K
	Value  V // the wanted entry, or the one to remove
	Remove bool
}

// Target is the store to which a source's entries are written.
type Target[K comparable, V any] interface {
	// Owned returns exactly the entries that were written for this source, including those written before a restart.
	Owned(ctx context.Context) (map[K]V, error)
	// Apply makes the changes, and returns the errors of those that failed. Removals come last in the list, so that an entry is
	// replaced without a gap.
	Apply(ctx context.Context, changes []Change[K, V]) map[K]error
}

// Config says how often a Loop compares.
type Config struct {
	Source  string        // the name of the source in logs, such as "the container engine at /run/docker.sock"
	Every   time.Duration // the longest time between two comparisons
	Gap     time.Duration // the shortest time between two comparisons; batches bursts of events
	Timeout time.Duration // limits reading both lists and, separately, applying the changes
}

// Deps connects a Loop to its source and target. The loop makes all calls from one goroutine, with one exception: if Reported is
// set, List may run concurrently with the other calls.
type Deps[K comparable, V any] struct {
	// List returns the full list of the source. While List fails, entries change only through Reported.
	List func(ctx context.Context) (List[K, V], error)
	// Reported applies the source's latest events to an entry. It returns false if the entry should be removed. While Deps.List
	// fails or is slow, the loop calls Reported for all entries. At other times, it does so only for the entries that List.Keep
	// retains. Reported may be nil.
	Reported func(V) (V, bool)
	Target   Target[K, V]
	Equal    func(a, b V) bool
	// Object returns the name of an entry's source object, as used in List.Problems. All entries of an object share one log line.
	Object func(K, V) string
	Logger *zap.Logger
}

// firstRetry is the first pause after a comparison or a change has failed. It doubles up to Config.Every.
const firstRetry = 500 * time.Millisecond

// slowList is how often Deps.Reported is applied while a call of Deps.List is pending.
const slowList = time.Second

// Loop compares a source with its target, after each trigger and at intervals.
type Loop[K comparable, V any] struct {
	cfg     Config
	deps    Deps[K, V]
	trigger chan struct{}
	stop    context.CancelFunc
	wg      sync.WaitGroup
	failed  map[K]failure[K, V] // changes that wait for their retry; used only by run
	report  report
}

// failure is a change that the target has refused.
type failure[K comparable, V any] struct {
	change Change[K, V]
	err    error
	count  int
	retry  time.Time
}

// New returns a Loop that does nothing until Open is called.
func New[K comparable, V any](cfg Config, deps Deps[K, V]) *Loop[K, V] {
	return &Loop[K, V]{
		cfg: cfg, deps: deps, trigger: make(chan struct{}, 1), stop: func() {},
		report: report{logger: deps.Logger.With(zap.String("source", cfg.Source))},
	}
}

// Open starts the first comparison, and does not wait for it. The loop runs until Close.
func (l *Loop[K, V]) Open(ctx context.Context) error {
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.wg.Go(func() { l.run(ctx) })
	return nil
}

// Close ends the loop. The entries stay in the target.
func (l *Loop[K, V]) Close() error {
	l.stop()
	l.wg.Wait()
	return nil
}

// Trigger asks for a comparison that begins after this call. It never blocks.
func (l *Loop[K, V]) Trigger() {
	notify.Signal(l.trigger)
}

// Status returns the outcome of the comparisons so far.
func (l *Loop[K, V]) Status() Status { return l.report.status() }

func (l *Loop[K, V]) run(ctx context.Context) {
	for failures := 0; ; {
		err := l.compare(ctx)
		if ctx.Err() != nil {
			return
		}
		wait := l.cfg.Every
		if err != nil {
			failures++
			l.report.failed(err)
			wait = sleep.Backoff(failures, firstRetry, l.cfg.Every)
		} else {
			failures = 0
			for _, f := range l.failed {
				wait = min(wait, time.Until(f.retry))
			}
		}
		due := time.After(wait)
		if !sleep.For(ctx, l.cfg.Gap) {
			return
		}
		select {
		case <-l.trigger:
		case <-due:
		case <-ctx.Done():
			return
		}
	}
}

// compare reads both lists and applies their difference.
func (l *Loop[K, V]) compare(ctx context.Context) error {
	list, owned, err := l.read(ctx)
	if err != nil {
		return errors.Join(err, l.applyReported(ctx))
	}
	failed := map[K]failure[K, V]{}
	var due []Change[K, V]
	for _, c := range l.difference(list, owned) {
		if f, ok := l.failed[c.Key]; ok && l.same(f.change, c) && time.Now().Before(f.retry) {
			failed[c.Key] = f
			continue
		}
		due = append(due, c)
	}
	errs := l.apply(ctx, due)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	done := outcome{entries: len(list.Wanted), invalid: list.Problems, refused: map[string]error{}, outdated: list.Outdated != nil}
	for _, c := range due {
		switch err := errs[c.Key]; {
		case err != nil:
			count := l.failed[c.Key].count + 1
			failed[c.Key] = failure[K, V]{c, err, count, time.Now().Add(sleep.Doubled(count, firstRetry, l.cfg.Every))}
		case c.Remove:
			done.removed++
		default:
			done.written++
		}
	}
	l.failed = failed
	for key, f := range failed {
		done.refused[l.deps.Object(key, f.change.Value)] = f.err
	}
	l.report.compared(done)
	return list.Outdated
}

func (l *Loop[K, V]) read(ctx context.Context) (List[K, V], map[K]V, error) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	list, err := l.list(ctx)
	if err != nil {
		return list, nil, err
	}
	owned, err := l.deps.Target.Owned(ctx)
	if err != nil {
		return list, nil, fmt.Errorf("cannot read what is registered: %w", err)
	}
	return list, owned, nil
}

// list calls Deps.List, and applies the source's events while it waits. A source that is shutting down can leave the request
// hanging.
func (l *Loop[K, V]) list(ctx context.Context) (list List[K, V], err error) {
	if l.deps.Reported == nil {
		return l.deps.List(ctx)
	}
	listed := make(chan struct{})
	l.wg.Go(func() {
		defer close(listed)
		list, err = l.deps.List(ctx)
	})
	for {
		select {
		case <-listed:
			return list, err
		case <-time.After(slowList):
			_ = l.applyReported(ctx) // the comparison that follows retries and reports failed changes
		}
	}
}

// applyReported updates or removes entries based on the source's events alone. It never adds an entry.
func (l *Loop[K, V]) applyReported(ctx context.Context) error {
	if l.deps.Reported == nil || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	owned, err := l.deps.Target.Owned(ctx)
	if err != nil {
		return fmt.Errorf("cannot read what is registered: %w", err)
	}
	changes := l.difference(List[K, V]{Keep: func(K, V) bool { return true }}, owned)
	errs := l.apply(ctx, changes)
	var done outcome
	for _, c := range changes {
		switch {
		case errs[c.Key] != nil:
			err = fmt.Errorf("cannot apply an event about %s: %w", l.deps.Object(c.Key, c.Value), errs[c.Key])
		case c.Remove:
			done.removed++
		default:
			done.written++
		}
	}
	l.report.applied(done)
	return err
}

func (l *Loop[K, V]) apply(ctx context.Context, changes []Change[K, V]) map[K]error {
	if len(changes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	return l.deps.Target.Apply(ctx, changes)
}

func (l *Loop[K, V]) same(a, b Change[K, V]) bool {
	return a.Remove == b.Remove && l.deps.Equal(a.Value, b.Value)
}

// difference returns the changes that bring the entries in "owned" in line with the list. Removals come last.
func (l *Loop[K, V]) difference(list List[K, V], owned map[K]V) []Change[K, V] {
	var changes, removals []Change[K, V]
	for key, want := range list.Wanted {
		if have, ok := owned[key]; !ok || !l.deps.Equal(want, have) {
			changes = append(changes, Change[K, V]{Key: key, Value: want})
		}
	}
	for key, have := range owned {
		if _, wanted := list.Wanted[key]; wanted {
			continue
		}
		next, stays := have, list.Keep != nil && list.Keep(key, have)
		if stays && l.deps.Reported != nil {
			next, stays = l.deps.Reported(have)
		}
		switch {
		case !stays:
			removals = append(removals, Change[K, V]{Key: key, Value: have, Remove: true})
		case !l.deps.Equal(next, have):
			changes = append(changes, Change[K, V]{Key: key, Value: next})
		}
	}
	return append(changes, removals...)
}
