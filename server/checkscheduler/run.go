package checkscheduler

import (
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

const (
	// slow is how long a checker may take before another one is asked too. A checker that has died or is cut off thus delays a
	// verdict by this time, and not by the check's timeout.
	slow = time.Second
	// lateResult is how long after the check's timeout a job counts as lost.
	lateResult = 5 * time.Second
	// patience is how long a silent checker is expected back, and how long a new leader waits for the checkers to find it. Until
	// then no checker counts as the only one, so that a restart or an election does not let a broken one decide.
	patience = 10 * time.Second
	// askRefused is the longest time until a check that the checkers refuse is offered again, as their lists or tokens may change.
	askRefused = 10 * time.Second
)

// attempt is the part that one checker has in a run.
type attempt struct {
	job     uint64
	entry   *entry
	checker *checker
	began   time.Time
	result  *extcheck.Result // nil while the checker works
	quick   bool             // the result came in less than slow
}

// verdict is the outcome of a run. Without a status, it only says why the check was not run.
type verdict struct {
	extcheck.Result
	task extcheck.Task
}

// advance begins, continues or ends the run of a check. A run passes as soon as one checker says so. It fails when two checkers
// have failed, or one that nobody can confirm. The caller holds s.mu.
func (s *Schedule) advance(e *entry, now time.Time) {
	if !e.running {
		e.running = true
		if e.due = e.due.Add(e.check.Interval()); e.due.Before(now.Add(e.check.Interval() - tick)) { // the run is late
			e.due = now.Add(e.check.Interval())
		}
	} else if !now.Before(e.due) && slices.ContainsFunc(e.attempts, func(a *attempt) bool { return a.quick }) {
		// While one checker hangs, those that have answered are asked again at each interval, so that they can find a recovery.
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
		if !now.Before(e.due) { // an old failure must not count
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

// choose returns the checker to ask next, or nil. It also reports whether a checker that cannot be asked now may still give a
// result. Each check has its own fixed order of checkers, which spreads the work.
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
	return (sum ^ sum>>32) * 0x9e3779b97f4a7c15 // FNV alone orders similar names alike
}

func (s *Schedule) assign(e *entry, c *checker, now time.Time) {
	s.lastJob++
	a := &attempt{job: s.lastJob, entry: e, checker: c, began: now}
	e.attempts = append(e.attempts, a)
	c.jobs[a.job] = a
	c.queue = append(c.queue, rpc.ExternalJob{ID: a.job, Task: e.check.Task})
	c.room--
	signal(c.ready)
}

// notRun ends a run that reached no checker. The status stays, and the output says why.
func (s *Schedule) notRun(e *entry, why error) {
	s.decide(e, extcheck.Result{Output: "No checker runs this check, so its status stays: " + why.Error()}, why)
}

func (s *Schedule) decide(e *entry, r extcheck.Result, problem error) {
	if (e.problem == nil) != (problem == nil) { // the first cause stays, because its text can differ with each run
		e.problem = problem
		s.troubled()
	}
	e.end()
	s.verdicts[e] = verdict{r, e.check.Task}
	signal(s.decided)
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

// overrule notes the checkers that were asked before the one that passed, and failed or hung.
func (e *entry) overrule(passed *attempt, now time.Time) {
	for _, a := range e.attempts[:slices.Index(e.attempts, passed)] {
		if a.result == nil && a.checker.present(now) && now.Sub(passed.began) < slow/2 || a.result != nil && a.result.Status != "" {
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
