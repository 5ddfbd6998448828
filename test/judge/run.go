package judge

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/judge/model"
	"consul.internal/test/memnet"
)

// Options describes one run.
type Options struct {
	Plan Plan
	// Log receives the agents' logs and the steps; optional. With Debug, it also gets debug lines and the writes.
	Log   io.Writer
	Debug bool
	// Trace records what is written to the network; optional.
	Trace *memnet.Trace
	// Dir is an empty directory for the disks; optional.
	Dir string
	// Progress is called once in each fake second.
	Progress func()
	// Collect is model.Record.Collect. It is called while all other goroutines are blocked.
	Collect func()
}

// Result is the outcome of a run.
type Result struct {
	Counts   Counts
	Failures []Failure
	Rounds   int    // how many were begun
	Hash     string // of Options.Trace
}

// Run follows a plan up to the first round with a failure, and judges what happens. It does not fail t.
func Run(t *testing.T, opts Options) Result {
	if opts.Dir == "" {
		opts.Dir = t.TempDir()
	}
	var w *world
	left := inFakeTime(t, func(t *testing.T) {
		w = newWorld(t, opts, opts.Dir)
		w.record.Collect = opts.Collect
		defer w.reportProgress(opts.Progress)()
		defer w.close()
		var running sync.WaitGroup
		running.Go(w.run) // a goroutine of its own, which abort can end
		running.Wait()
	})
	if left != "" {
		w.fail(Failure{Leftovers, "goroutines have outlived the agents:\n" + left})
	}
	w.judgeAlarms()
	verdict := model.Judge(&w.record)
	c := w.counts
	c.Seeds, c.Time, c.Forms, c.Rules = 1, w.ended, forms(w.record.Answers), sum(c.Rules, verdict.Judged)
	c.Exempted = sum(c.Exempted, verdict.Exempted)
	c.Lossy.Answers, c.Lossy.Stale = verdict.Lossy.Answers, verdict.Lossy.Stale
	for e := range c.Exempted {
		c.ExemptedRuns = sum(c.ExemptedRuns, map[model.Exemption]int{e: 1})
	}
	result := Result{Counts: c, Failures: append(w.wrongAnswers(verdict), w.failures...), Rounds: w.rounds}
	if missing := c.unjudged(opts.Plan.Judges); len(missing) > 0 && len(result.Failures) == 0 {
		result.Failures = []Failure{{Simulation, fmt.Sprintf("the run has never judged %q: give the plan other steps or another Seed", missing)}}
	}
	if opts.Trace != nil {
		result.Hash = opts.Trace.String()
	}
	return result
}

// reportProgress calls report once a second until stop is called.
func (w *world) reportProgress(report func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for w.rest(ctx, time.Second) {
			report()
		}
	})
	return func() {
		cancel()
		reporting.Wait()
	}
}

// hasFailed reports whether a promise is broken so far. It leaves out the latest answers, whose truth may not be recorded yet.
func (w *world) hasFailed() bool {
	w.judgeAlarms()
	synctest.Wait() // for Options.Collect
	w.mu.Lock()
	defer w.mu.Unlock()
	recorded := func(v model.Violation) bool { return v.Answer.Done < w.now()-time.Second }
	return len(w.failures) > 0 || slices.ContainsFunc(model.Judge(&w.record).Violations, recorded)
}

func (w *world) run() {
	ctx, cancel := context.WithCancel(w.t.Context())
	var users sync.WaitGroup
	defer w.ledger.writing.Wait()
	defer w.commands.Wait()
	defer users.Wait()
	defer cancel()
	w.startUpstreams(ctx, &users)
	users.Go(func() { w.watchDisks(ctx) })
	w.build()
	w.startSessions(ctx, &users)
	w.startKeyUsers(ctx, &users)
	w.startOutsideAskers(ctx, &users)
	w.startLedger(ctx, &users)
	plain, endPlain := context.WithCancel(ctx)
	defer endPlain()
	if w.layout.Asked {
		w.startWorkload(ctx, &users)
		if hasUplink(w.layout) {
			users.Go(func() { w.watchViews(ctx) })
		}
		w.startAskers(plain, &users)
	}
	if w.layout.Steered {
		w.startSteering(ctx, &users)
		w.startSteeredAskers(ctx, &users)
	}
	if w.layout.Proxied {
		w.startReaders(plain, &users)
	}
	if w.layout.Proxied && w.layout.Steered {
		w.startSteeredReaders(ctx, &users)
	}
	if w.layout.Waited {
		w.startWaits(plain, &users)
	}
	if w.layout.Surveyed {
		w.startLookups(plain, &users)
	}
	if w.layout.Cached {
		w.startCachedReaders(plain, &users)
	}
	if w.layout.SignOn {
		w.startLogins(plain, &users)
	}
	w.startPrograms(ctx, &users)
	w.startRegistrations(ctx, &users)
	time.Sleep(warmUp)
	w.prepareRound()
	for _, round := range w.opts.Plan.Rounds {
		w.rounds++
		w.note("ROUND   %d", w.rounds)
		if round.Wide && w.layout.Steered && !w.wide.Load() {
			endPlain()
			w.widen(ctx)
		}
		w.play(round)
		w.random = rand.New(rand.NewPCG(w.opts.Plan.Seed, uint64(len(round.Steps))))
		if w.settle(); w.hasFailed() {
			return
		}
	}
	w.registerWithoutServerPort()
	w.closeLedger()
	closed := w.now()
	if w.layout.Asked {
		w.standStill()
	}
	w.by(Leftovers, closed+2*sessionTTL+time.Second, w.noSessions)
	w.awaitLinks()
	w.by(G21, w.now()+patience, w.budgetsAreFree)
	w.stopExtras()
	stopped := w.now()
	w.by(Leftovers, stopped+subscriberLimit, w.noStraySubscribers)
	w.watchFindings(stopped)
}
