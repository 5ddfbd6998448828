package checkscheduler

import (
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

const (
	// slow is how long a checker may take before a second checker is asked too. A dead or partitioned checker thus delays a result
	// only this long, rather than for the check's whole timeout.
	slow = time.Second
	// lateResult is how long after the check's timeout a job counts as lost.
	lateResult = 5 * time.Second
	// patience is how long the leader waits for an unresponsive checker to return, and for checkers to connect after an election.
	// During this wait, every failure needs confirmation by a second checker. Without the wait, one broken checker could decide
	// alone after a restart or an election.
	patience = 10 * time.Second
	// askRefused is the maximum delay before retrying a check that all checkers refused. Their allow lists or tokens may change.
	askRefused = 10 * time.Second
)

// attempt is one checker's execution of a check. A run consists of one or more attempts.
type attempt struct {
	job     uint64
	entry   *entry
	checker *checker
	began   time.Time
	result  *extcheck.Result // nil while the checker works
	quick   bool             // the result arrived within the slow threshold
}

// verdict is the outcome of one run of a check. An empty Status means that the check was not run, and Output says why.
type verdict struct {
	extcheck.Result
	task extcheck.Task
}

// advance begins, continues or ends the run of a check. A run passes as soon as one checker reports success. It fails when two
// checkers report failure. A single failure suffices if there is no other checker to confirm it. The caller holds s.mu.
func (s *Schedule) advance(e *entry, now time.Time) {
	if !e.running {
		e.running = true
		if e.due = e.due.Add(e.check.Interval()); e.due.Before(now.Add(e.check.Interval() - tick)) { // the run is late
			e.due = now.Add(e.check.Interval())
		}
	} else if !now.Before(e.due) && slices.ContainsFunc(e.attempts, func(a *attempt) bool { return a.quick }) {
		// While one checker hangs, ask the responsive checkers again at each interval, so that a recovery is still detected.
		e.attempts = slices.DeleteFunc(e.attempts, func(a *attempt) bool { return a.quick && now.Sub(a.began) >= slow })
		e.due = now.Add(e.check.Interval())
	}
	if e.invalid != nil {
		s.notRun(e, e.invalid)
		return
	}
	e.dropLost(now)
	var failed []*attempt
	working, fresh := 0, false
	for _, a := range e.attempts {
		switch {
		case a.result == nil && a.checker.present(now):
			working++
			fresh = fresh || now.Sub(a.began) < slow
		case a.result == nil, a.result.Status == "":
		case a.result.Status == catalog.Passing:
			e.overrule(a, now)
			s.decide(e, *a.result, nil)
			return
		default:
			failed = append(failed, a)
		}
	}
	if len(failed) >= 2 {
		s.decide(e, confirmed(failed[0], failed[1]), nil)
		return
	}
	if fresh || working >= 2 {
		return
	}
	next, awaited := s.choose(e, now)
	switch {
	case next != nil:
		s.assign(e, next, now)
	case working > 0:
	case awaited || now.Sub(s.began) < patience:
		if !now.Before(e.due) { // discard the run, so that a stale failure is not confirmed later
			e.end()
		}
	case len(failed) == 1:
		s.decide(e, *failed[0].result, nil)
	default:
		e.due = now.Add(min(e.check.Interval(), askRefused))
		s.notRun(e, e.refusal())
	}
}

// confirmed returns the milder of two failures.
func confirmed(a, b *attempt) extcheck.Result {
	if a.result.Status == catalog.Critical && b.result.Status != catalog.Critical {
		a, b = b, a
	}
	output := fmt.Sprintf("%s (found by %s, confirmed by %s)", a.result.Output, a.checker.node, b.checker.node)
	return extcheck.Result{Status: a.result.Status, Output: output}
}

// choose returns the checker to ask next, or nil. awaited reports whether a result may still come from a checker that is running
// the job, busy or briefly absent. Each check has its own fixed order of checkers, which spreads the work.
func (s *Schedule) choose(e *entry, now time.Time) (next *checker, awaited bool) {
	var best uint64
	for _, c := range s.checkers {
		if i := slices.IndexFunc(e.attempts, func(a *attempt) bool { return a.checker == c }); i >= 0 {
			awaited = awaited || e.attempts[i].result == nil
			continue
		}
		if !c.may(e.key.Node, e.check.Service) {
			continue
		}
		if c.room <= 0 || !c.present(now) {
			awaited = true
		} else if r := rank(e.key, c.node); next == nil || r > best {
			next, best = c, r
		}
	}
	return next, awaited
}

func rank(key extcheck.Key, node string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(node + "\x00" + key.Node + "\x00" + key.CheckID))
	sum := h.Sum64()
	return (sum ^ sum>>32) * 0x9e3779b97f4a7c15 // mix the bits: plain FNV gives similar names the same order
}

func (s *Schedule) assign(e *entry, c *checker, now time.Time) {
	s.lastJob++
	a := &attempt{job: s.lastJob, entry: e, checker: c, began: now}
	e.attempts = append(e.attempts, a)
	c.jobs[a.job] = a
	c.queue = append(c.queue, rpc.ExternalJob{ID: a.job, Task: e.check.Task})
	c.room--
	notify.Signal(c.ready)
}

// notRun ends a run that no checker executed. The check keeps its status, and its output is set to the reason.
func (s *Schedule) notRun(e *entry, why error) {
	s.decide(e, extcheck.Result{Output: "No checker runs this check, so its status stays: " + why.Error()}, why)
}

func (s *Schedule) decide(e *entry, r extcheck.Result, problem error) {
	if (e.problem == nil) != (problem == nil) { // keep the first error, because its text can differ on each run
		e.problem = problem
		s.troubled()
	}
	e.end()
	s.verdicts[e] = verdict{r, e.check.Task}
	notify.Signal(s.decided)
}

// refusal returns why the checkers have not run a check.
func (e *entry) refusal() error {
	for _, a := range e.attempts {
		if a.result != nil {
			return fmt.Errorf("checker %s refuses it: %s", a.checker.node, a.result.Output)
		}
	}
	if e.check.Service != "" {
		return fmt.Errorf("no checker's token has node:read for %q and service:write for %q: extend external_checks.token",
			e.key.Node, e.check.Service)
	}
	return fmt.Errorf("no checker's token has node:write for %q: extend external_checks.token", e.key.Node)
}

// overrule is called with an attempt that has passed. It marks as overruled each checker that was asked earlier in the run and
// failed or hung.
func (e *entry) overrule(passed *attempt, now time.Time) {
	for _, a := range e.attempts[:slices.Index(e.attempts, passed)] {
		hung := a.result == nil && a.checker.present(now) && now.Sub(passed.began) < slow/2
		failed := a.result != nil && a.result.Status != ""
		if hung || failed {
			a.checker.overruled = [3]time.Time{a.checker.overruled[1], a.checker.overruled[2], now}
		}
	}
}

// dropLost forgets the jobs whose results are overdue, so that their checkers can be asked again.
func (e *entry) dropLost(now time.Time) {
	e.attempts = slices.DeleteFunc(e.attempts, func(a *attempt) bool {
		lost := a.result == nil && now.Sub(a.began) > e.check.Timeout()+lateResult
		if lost {
			delete(a.checker.jobs, a.job)
		}
		return lost
	})
}

// end ends the present run, if there is one. Results that come later are ignored.
func (e *entry) end() {
	for _, a := range e.attempts {
		delete(a.checker.jobs, a.job)
	}
	e.attempts, e.running = nil, false
}
