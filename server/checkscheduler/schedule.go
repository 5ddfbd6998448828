package checkscheduler

import (
	"context"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/reconcile"
	"consul.internal/model/extcheck"
)

// tick is the grain of the schedule. Jobs that are due within one tick share a message.
const tick = 100 * time.Millisecond

// Schedule has the external checks and the checkers of one term of the leader.
type Schedule struct {
	term     context.Context
	began    time.Time
	log      *zap.Logger
	troubled func()        // called when the result of problems has changed
	wake     chan struct{} // signals that there may be checks and checkers now; capacity 1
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
	invalid  error     // why no checker runs tasks of this kind, or nil
	problem  error     // why the last run reached no checker, or nil
	due      time.Time // the start of the next run
	running  bool
	attempts []*attempt // of the present run
	record   record     // used only by the recorder
}

func newSchedule(term context.Context, log *zap.Logger) *Schedule {
	return &Schedule{
		term: term, began: time.Now(), log: log, wake: make(chan struct{}, 1), decided: make(chan struct{}, 1),
		entries: map[extcheck.Key]*entry{}, checkers: map[string]*checker{}, verdicts: map[*entry]verdict{},
		lastJob: rand.Uint64(), // so that a result for the former leader matches no job
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Owned implements reconcile.Target.
func (s *Schedule) Owned(context.Context) (map[extcheck.Key]check, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	owned := make(map[extcheck.Key]check, len(s.entries))
	for key, e := range s.entries {
		owned[key] = e.check
	}
	return owned, nil
}

// Apply implements reconcile.Target. A check without a result, with a new definition or from a snapshot runs at once.
// The checks that a new leader finds are spread over their intervals.
func (s *Schedule) Apply(_ context.Context, changes []reconcile.Change[extcheck.Key, check]) map[extcheck.Key]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, c := range changes {
		old := s.entries[c.Key]
		if old != nil {
			old.check.Unrun = false
			if !c.Remove && reflect.DeepEqual(old.check, c.Value) { // it has only got its first result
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
	signal(s.wake)
	return nil
}

// problems returns why checks are not run, by their names.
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

// advanceAll returns when it must be called again; 0 means only after a wake-up.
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
