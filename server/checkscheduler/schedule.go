package checkscheduler

import (
	"context"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/reconcile"
	"consul.internal/model/extcheck"
)

// tick is the resolution of the schedule. Jobs that are due within one tick are sent in one message.
const tick = 100 * time.Millisecond

// Schedule tracks the external checks and the checkers during one leadership term.
type Schedule struct {
	term     context.Context
	began    time.Time
	log      *zap.Logger
	troubled func()        // called when the problems method would return a new result
	wake     chan struct{} // signals that checks or checkers may have been added; capacity 1
	decided  chan struct{} // signals that verdicts is not empty; capacity 1

	mu       sync.Mutex
	entries  map[extcheck.Key]*entry
	checkers map[string]*checker
	verdicts map[*entry]verdict // waiting for the recorder
	lastJob  uint64
}

// entry is the state of one check. The schedule's mu guards it, except for record.
type entry struct {
	key      extcheck.Key
	check    check
	invalid  error     // validation error of the check's definition, or nil
	problem  error     // why no checker executed the last run, or nil
	due      time.Time // the start of the next run
	running  bool
	attempts []*attempt // attempts of the current run
	record   record     // used only by the recorder
}

func newSchedule(term context.Context, log *zap.Logger) *Schedule {
	return &Schedule{
		term: term, began: time.Now(), log: log, wake: make(chan struct{}, 1), decided: make(chan struct{}, 1),
		entries: map[extcheck.Key]*entry{}, checkers: map[string]*checker{}, verdicts: map[*entry]verdict{},
		lastJob: rand.Uint64(), // random start, so that results meant for the previous leader match no job
	}
}

// Owned returns the scheduled checks. It implements reconcile.Target.
func (s *Schedule) Owned(context.Context) (map[extcheck.Key]check, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	owned := make(map[extcheck.Key]check, len(s.entries))
	for key, e := range s.entries {
		owned[key] = e.check
	}
	return owned, nil
}

// Apply implements reconcile.Target. A check runs at once if it has no result yet, was redefined, or was restored from a snapshot.
// Checks that a new leader inherits start at a random point in their interval.
func (s *Schedule) Apply(_ context.Context, changes []reconcile.Change[extcheck.Key, check]) map[extcheck.Key]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, c := range changes {
		old := s.entries[c.Key]
		if old != nil {
			old.check.Unrun = false
			if !c.Remove && reflect.DeepEqual(old.check, c.Value) { // only Unrun changed: the check got its first result
				continue
			}
			old.end()
			delete(s.entries, c.Key)
			delete(s.verdicts, old)
		}
		if c.Remove {
			continue
		}
		e := &entry{key: c.Key, check: c.Value, invalid: c.Value.Validate(), due: now}
		if old == nil && !c.Value.Unrun {
			e.due = now.Add(rand.N(c.Value.Interval()))
		}
		s.entries[c.Key] = e
	}
	notify.Signal(s.wake)
	return nil
}

// problems returns the reason for each check that cannot be run, keyed by check name.
func (s *Schedule) problems() map[string]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]error{}
	for key, e := range s.entries {
		if e.problem != nil {
			all[key.String()] = e.problem
		}
	}
	return all
}

// run advances the checks at every tick. It sleeps while there is no checker.
func (s *Schedule) run(ctx context.Context) {
	for {
		var next <-chan time.Time
		wake := s.wake
		if pause := s.advanceAll(time.Now()); pause > 0 {
			next = time.After(pause)
			if pause == tick {
				wake = nil
			}
		}
		select {
		case <-next:
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}

// advanceAll advances all checks that are due or running. It returns the delay until the next call, or 0 to wait for s.wake.
func (s *Schedule) advanceAll(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetCheckers(now)
	for _, e := range s.entries {
		if len(s.checkers) == 0 {
			e.end()
		} else if e.running || !now.Before(e.due) {
			s.advance(e, now)
		}
	}
	switch {
	case len(s.checkers) == 0:
		return 0
	case len(s.entries) == 0:
		return patience
	}
	return tick
}
