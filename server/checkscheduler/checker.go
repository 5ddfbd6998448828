package checkscheduler

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/reconcile"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

const (
	// MaxCheckers limits the checkers of a datacenter.
	MaxCheckers = 100
	// maxRoom limits the number of jobs queued for one checker.
	maxRoom = 8192
	// maxOutput limits the output of a result, in bytes.
	maxOutput = 1024
	// betweenCalls is how long a checker keeps being assigned jobs after its last Take call has returned.
	betweenCalls = 500 * time.Millisecond
)

// Rights reports whether a checker's token may read and write a check. The service is "" for a check of the node.
type Rights func(node, service string) bool

// checker is an agent that runs checks. The schedule's mu guards it.
type checker struct {
	node      string
	may       Rights
	room      int // how many more jobs the checker accepts
	waiting   int // number of Take calls in progress
	heard     time.Time
	queue     []rpc.ExternalJob   // assigned, and not yet taken
	jobs      map[uint64]*attempt // assigned, and without a result
	ready     chan struct{}       // signals that queue is not empty; capacity 1
	runs      uint64
	overruled [3]time.Time // the last three times that another checker overruled this one; see rpc.ExternalChecker
}

func (c *checker) present(now time.Time) bool {
	return c.waiting > 0 || now.Sub(c.heard) < betweenCalls
}

// forgetCheckers removes the checkers that have not called Take for too long. The caller holds s.mu.
func (s *Schedule) forgetCheckers(now time.Time) {
	for node, c := range s.checkers {
		if c.waiting == 0 && now.Sub(c.heard) >= patience {
			delete(s.checkers, node)
			s.log.Warn("a checker is silent, and any other checkers take over its external checks; check that agent",
				zap.String("checker", node), zap.Int("others", len(s.checkers)))
		}
	}
}

// Take returns a checker's next jobs. If none is queued, it waits for up to rpc.ExternalHold.
func (s *Schedule) Take(ctx context.Context, node string, room int, may Rights) (*rpc.ExternalTakeReply, error) {
	c, err := s.arrive(node, room, may)
	if err != nil {
		return nil, err
	}
	select {
	case <-c.ready:
	case <-time.After(rpc.ExternalHold):
	case <-ctx.Done():
	case <-s.term.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.waiting--
	c.heard = time.Now()
	if ctx.Err() != nil {
		notify.Signal(c.ready)
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	c.queue = slices.DeleteFunc(c.queue, func(job rpc.ExternalJob) bool { return c.jobs[job.ID] == nil })
	n := min(len(c.queue), rpc.MaxExternalJobs)
	jobs := c.queue[:n:n]
	if c.queue = c.queue[n:]; len(c.queue) > 0 {
		notify.Signal(c.ready)
	}
	return &rpc.ExternalTakeReply{Jobs: jobs, Checks: len(s.entries)}, nil
}

func (s *Schedule) arrive(node string, room int, may Rights) (*checker, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.checkers[node]
	if c == nil {
		if len(s.checkers) >= MaxCheckers {
			return nil, fault.Newf(fault.Conflict,
				"the datacenter has %d checkers, which is the limit: set external_checks.enabled on fewer agents", MaxCheckers)
		}
		c = &checker{node: node, jobs: map[uint64]*attempt{}, ready: make(chan struct{}, 1)}
		s.checkers[node] = c
		notify.Signal(s.wake)
	}
	c.may, c.room = may, max(min(room, maxRoom), 0)-len(c.queue)
	c.waiting++
	return c, nil
}

// Report records a checker's results, keyed by job ID. It ignores results for runs that have already ended.
func (s *Schedule) Report(node string, results map[uint64]extcheck.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, now := s.checkers[node], time.Now()
	if c == nil {
		return
	}
	c.runs += uint64(len(results))
	for job, r := range results {
		a := c.jobs[job]
		if a == nil || (r.Status != "" && !r.Status.Valid()) {
			continue
		}
		delete(c.jobs, job)
		a.result = &extcheck.Result{Status: r.Status, Output: cmp.Or(checks.Clean(r.Output, maxOutput), "no output")}
		a.quick = now.Sub(a.began) < slow
		s.advance(a.entry, now)
	}
}

// Status describes the checks and checkers. It lists only the problems of checks that visible accepts.
func (s *Schedule) Status(visible Rights) *rpc.ExternalStatusReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &rpc.ExternalStatusReply{Checks: len(s.entries)}
	for _, c := range s.checkers {
		out.Checkers = append(out.Checkers, rpc.ExternalChecker{Node: c.node, Runs: c.runs, Overruled: time.Since(c.overruled[0]) < time.Minute})
	}
	for key, e := range s.entries {
		if e.problem == nil {
			continue
		}
		out.NotRun++
		if visible(key.Node, e.check.Service) {
			out.Problems = append(out.Problems,
				rpc.ExternalProblem{Node: key.Node, CheckID: key.CheckID, Service: e.check.Service, Error: e.problem.Error()})
		}
	}
	slices.SortFunc(out.Checkers, func(a, b rpc.ExternalChecker) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(out.Problems, func(a, b rpc.ExternalProblem) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.CheckID, b.CheckID))
	})
	out.Problems = out.Problems[:min(len(out.Problems), reconcile.MaxProblems)]
	return out
}
