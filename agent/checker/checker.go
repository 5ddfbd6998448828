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

// Config is the external_checks configuration block.
type Config struct {
	Enabled bool
	Allow   []netip.Prefix
	Token   string // "" means the agent token
}

type Deps struct {
	Node    string
	Caller  rpc.Caller
	Token   func() string
	Run     func(context.Context, *extcheck.Task) extcheck.Result // must return soon after its context is done
	Logger  *zap.Logger
	Metrics *metrics.Registry
}

const (
	// Each job needs a socket, so concurrent jobs are limited to a quarter of the open file limit, and to at most mostJobs.
	jobParts, mostJobs = 4, 8192
	// gather is how long results are batched before they are reported in one call.
	gather = 10 * time.Millisecond
	// firstRetry and longestRetry bound the backoff after a failed call. longestRetry is shorter than the time that a new leader
	// waits for checkers to connect.
	firstRetry, longestRetry = 100 * time.Millisecond, 2 * time.Second
	// warnAfter is how long calls must keep failing before a warning is logged. It is longer than an election or the agent's
	// startup.
	warnAfter = 10 * time.Second
)

// Checker takes jobs from the leader, runs each once, and reports the results.
type Checker struct {
	deps    Deps
	slots   chan struct{} // semaphore; each job holds a slot until its result is sent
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

// New returns a Checker. Call Open to start it.
func New(deps Deps) *Checker {
	n := connlimit.FileShare(jobParts, mostJobs)
	return &Checker{deps: deps, slots: make(chan struct{}, n), results: make(chan result, n), stop: func() {}}
}

// Open starts fetching and running jobs in the background. It does not wait for a leader.
func (c *Checker) Open(ctx context.Context) error {
	ctx, c.stop = context.WithCancel(ctx)
	c.wg.Go(func() { c.take(ctx) })
	c.wg.Go(func() { c.report(ctx) })
	return nil
}

// Close cancels the running jobs without reporting results, so the leader reassigns them to another checker.
func (c *Checker) Close() error {
	c.stop()
	c.wg.Wait()
	return nil
}

// Status reports whether this checker can fetch jobs from the leader. Entries is the total number of checks across all checkers.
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
				c.deps.Logger.Warn("this agent cannot fetch the external checks to run, and keeps retrying", zap.Error(err))
				warned = true
			}
			failures++
			sleep.For(ctx, sleep.Backoff(failures, firstRetry, longestRetry))
			continue
		}
		if warned {
			c.deps.Logger.Info("this agent is receiving its external checks again")
		}
		failures, warned, worked = 0, false, time.Now()
		for _, job := range out.Jobs {
			select {
			case c.slots <- struct{}{}:
				c.wg.Go(func() { c.results <- result{job.ID, c.deps.Run(ctx, &job.Task)} })
			default: // no free slot: drop the job, and the leader reassigns it after a second
			}
		}
	}
}

// note records the result of an ExternalTake call in c.status. It returns err, with a remedy added if the cause is known.
func (c *Checker) note(out *rpc.ExternalTakeReply, err error) error {
	if errors.Is(err, fault.Denied) {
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
		if ctx.Err() != nil { // do not report canceled jobs, which would look like failed checks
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
