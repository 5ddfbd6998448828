// Package checker runs the external checks that the leader hands to this agent.
package checker

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/internal/reconcile"
	"consul.internal/internal/sleep"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

// Config is the block external_checks.
type Config struct {
	Enabled bool
	Allow   []netip.Prefix
	Token   string // "" means the agent token
}

// Deps are the components that a Checker uses.
type Deps struct {
	Node    string
	Caller  rpc.Caller
	Token   func() string
	Run     func(context.Context, *extcheck.Task) extcheck.Result // must return soon after its context is done
	Logger  *zap.Logger
	Metrics *metrics.Registry
}

const (
	// Each job needs a socket. Together they get a quarter of the open file limit, up to mostJobs.
	jobParts, mostJobs = 4, 8192
	// gather is how long a result waits for others, so that they share a call.
	gather = 10 * time.Millisecond
	// firstRetry and longestRetry bound the pause after a failed call. A new leader waits longer than that for its checkers.
	firstRetry, longestRetry = 100 * time.Millisecond, 2 * time.Second
	// warnAfter is how long calls must fail before that is logged. An election or the start of the agent takes less.
	warnAfter = 10 * time.Second
)

// Checker takes jobs from the leader, runs each once, and reports the results.
type Checker struct {
	deps    Deps
	slots   chan struct{} // has an element for each job, until its result is sent
	results chan result   // has the capacity of slots, so a send never blocks
	stop    context.CancelFunc
	wg      sync.WaitGroup

	mu     sync.Mutex
	status reconcile.Status
}

type result struct {
	job uint64
	extcheck.Result
}

// New returns a Checker that does nothing before Open.
func New(deps Deps) *Checker {
	n := connlimit.FileShare(jobParts, mostJobs)
	return &Checker{deps: deps, slots: make(chan struct{}, n), results: make(chan result, n), stop: func() {}}
}

// Open starts the work, and does not wait for a leader.
func (c *Checker) Open(ctx context.Context) error {
	ctx, c.stop = context.WithCancel(ctx)
	c.wg.Go(func() { c.take(ctx) })
	c.wg.Go(func() { c.report(ctx) })
	return nil
}

// Close cancels the running jobs. They have no result, so the leader asks another checker.
func (c *Checker) Close() error {
	c.stop()
	c.wg.Wait()
	return nil
}

// Status says whether the leader hands jobs to this checker. Its entries are the checks that all checkers share.
func (c *Checker) Status() reconcile.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *Checker) target() rpc.Target { return rpc.Target{Token: c.deps.Token()} }

func (c *Checker) take(ctx context.Context) {
	failures, warned, worked := 0, false, time.Now()
	for {
		in := &rpc.ExternalTakeRequest{Target: c.target(), Node: c.deps.Node, Room: cap(c.slots) - len(c.slots)}
		out, err := rpc.Call(ctx, c.deps.Caller, rpc.ExternalTake, in)
		if ctx.Err() != nil {
			return
		}
		if err = c.note(out, err); err != nil {
			if !warned && time.Since(worked) >= warnAfter {
				c.deps.Logger.Warn("this agent gets no external checks to run, and keeps asking", zap.Error(err))
				warned = true
			}
			failures++
			sleep.For(ctx, sleep.Backoff(failures, firstRetry, longestRetry))
			continue
		}
		if warned {
			c.deps.Logger.Info("this agent gets external checks to run again")
		}
		failures, warned, worked = 0, false, time.Now()
		for _, job := range out.Jobs {
			select {
			case c.slots <- struct{}{}:
				c.wg.Go(func() { c.results <- result{job.ID, c.deps.Run(ctx, &job.Task)} })
			default: // the leader asks another checker after a second
			}
		}
	}
}

// note records the outcome of a call for jobs, and adds to an error what to do.
func (c *Checker) note(out *rpc.ExternalTakeReply, err error) error {
	switch {
	case errors.Is(err, fault.NotFound):
		err = errors.New("the leader is too old for external checks: upgrade the servers to release 0.3.0")
	case errors.Is(err, fault.Denied):
		err = fmt.Errorf("external_checks.token, or else the agent token, needs node:write for this agent: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.status.Compared, c.status.Error, c.status.Entries = time.Now(), "", out.Checks
	} else {
		c.status.Error = err.Error()
		c.status.Failures++
	}
	return err
}

func (c *Checker) report(ctx context.Context) {
	for {
		in := &rpc.ExternalReportRequest{Target: c.target(), Node: c.deps.Node, Results: map[uint64]extcheck.Result{}}
		select {
		case r := <-c.results:
			c.add(in, r)
		case <-ctx.Done():
			return
		}
		if len(c.results) < rpc.MaxExternalJobs {
			sleep.For(ctx, gather)
		}
		for len(c.results) > 0 && len(in.Results) < rpc.MaxExternalJobs {
			c.add(in, <-c.results)
		}
		if ctx.Err() != nil { // a canceled job looks like a failure
			return
		}
		if _, err := rpc.Call(ctx, c.deps.Caller, rpc.ExternalReport, in); err != nil {
			c.deps.Logger.Debug("could not report the results of external checks; the leader has them run again", zap.Error(err))
		}
	}
}

func (c *Checker) add(in *rpc.ExternalReportRequest, r result) {
	<-c.slots
	in.Results[r.job] = r.Result
	label := metrics.Label{Name: "result", Value: "refused"}
	if r.Status != "" {
		label.Value = string(r.Status)
	}
	c.deps.Metrics.Counter(metrics.ExternalRuns, label).Inc()
}
