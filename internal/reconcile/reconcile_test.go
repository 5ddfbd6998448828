package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/reconcile"
)

// world is a source and a target. The object of an entry is the first letter of its key.
type world struct {
	t    *testing.T
	loop *reconcile.Loop[string, int]
	logs *observer.ObservedLogs

	mu       sync.Mutex
	list     reconcile.List[string, int]
	down     error
	hangs    bool
	denied   string // the object whose changes fail
	entries  map[string]int
	attempts []string
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		w := &world{t: t, logs: logs, entries: map[string]int{}}
		w.list.Wanted = map[string]int{}
		cfg := reconcile.Config{Source: "test", Every: time.Minute, Gap: 10 * time.Millisecond, Timeout: 5 * time.Second}
		w.loop = reconcile.New(cfg, reconcile.Deps[string, int]{
			List: w.List, Target: w, Logger: zap.New(core),
			Equal:  func(a, b int) bool { return a == b },
			Object: func(key string, _ int) string { return key[:1] },
		})
		if err := w.loop.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer w.loop.Close()
		synctest.Wait()
		test(w)
	})
}

func (w *world) List(ctx context.Context) (reconcile.List[string, int], error) {
	w.mu.Lock()
	list, down, hangs := w.list, w.down, w.hangs
	list.Wanted = maps.Clone(list.Wanted)
	w.mu.Unlock()
	if hangs {
		<-ctx.Done()
		down = ctx.Err()
	}
	if down != nil {
		list.Wanted = nil
	}
	return list, down
}

func (w *world) Owned(context.Context) (map[string]int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.entries), nil
}

func (w *world) Apply(_ context.Context, changes []reconcile.Change[string, int]) map[string]error {
	w.mu.Lock()
	defer w.mu.Unlock()
	errs := map[string]error{}
	for _, c := range changes {
		w.attempts = append(w.attempts, c.Key)
		switch {
		case c.Key[:1] == w.denied:
			errs[c.Key] = fmt.Errorf("attempt %d was denied", len(w.attempts))
		case c.Remove:
			delete(w.entries, c.Key)
		default:
			w.entries[c.Key] = c.Value
		}
	}
	return errs
}

// change changes the world without telling the loop.
func (w *world) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// event changes the world, triggers the loop and lets it work.
func (w *world) event(do func()) {
	w.change(do)
	w.loop.Trigger()
	time.Sleep(20 * time.Millisecond)
}

func (w *world) want(when, entries string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := fmt.Sprint(w.entries); got != "map["+entries+"]" {
		w.t.Errorf("%s: the target has %s, want %s", when, got, entries)
	}
}

func TestOnlyDifferencesAreWritten(t *testing.T) {
	inWorld(t, func(w *world) {
		w.event(func() { w.list.Wanted = map[string]int{"a": 1, "b": 2} })
		w.want("at first", "a:1 b:2")
		w.event(func() { w.list.Wanted, w.attempts = map[string]int{"a": 1, "c": 3}, nil })
		w.want("after a replacement", "a:1 c:3")
		w.event(func() { w.list.Wanted["a"] = 4 })
		w.want("after a change", "a:4 c:3")
		if got := strings.Join(w.attempts, " "); got != "c b a" {
			w.t.Errorf("changed %s, want the new entry, then the removed one, then the changed one", got)
		}
		if s := w.loop.Status(); s.Entries != 2 || s.Written != 4 || s.Removed != 1 || s.Compared.IsZero() {
			w.t.Errorf("Status() = %+v, want 2 entries, 4 written, 1 removed and a time of comparison", s)
		}
	})
}

func TestMissedEventIsMadeUpFor(t *testing.T) {
	inWorld(t, func(w *world) {
		w.change(func() { w.list.Wanted["a"], w.entries["old"] = 1, 1 })
		time.Sleep(61 * time.Second)
		w.want("after the interval", "a:1")
	})
}

func TestSilentSourceDeletesNothing(t *testing.T) {
	for name, silence := range map[string]func(*world){
		"error": func(w *world) { w.down = errors.New("refused") },
		"hang":  func(w *world) { w.hangs = true },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.event(func() { w.list.Wanted["a"] = 1 })
				w.event(func() { silence(w) })
				time.Sleep(time.Hour)
				w.want("while the source is silent", "a:1")
				if s := w.loop.Status(); s.Error == "" || s.Failures < 2 || w.logs.Len() != 1 {
					w.t.Errorf("%d log lines, and %+v", w.logs.Len(), s)
				}
				w.change(func() { w.down, w.hangs, w.list.Wanted = nil, false, nil })
				time.Sleep(66 * time.Second)
				w.want("when it answers", "")
				if s := w.loop.Status(); s.Error != "" {
					w.t.Errorf("Status() = %+v, want no error", s)
				}
			})
		})
	}
}

func TestUnreadObjectKeepsItsEntries(t *testing.T) {
	inWorld(t, func(w *world) {
		w.event(func() { w.list.Wanted = map[string]int{"a": 1, "b": 2} })
		w.event(func() { w.list = reconcile.List[string, int]{Keep: func(key string, _ int) bool { return key == "a" }} })
		w.want("with one object unread", "a:1")
	})
}

func TestRefusedObjectHindersNoOther(t *testing.T) {
	inWorld(t, func(w *world) {
		w.event(func() { w.denied, w.list.Wanted = "a", map[string]int{"a1": 1, "a2": 1} })
		for i := range 10 {
			w.event(func() { w.list.Wanted["b"] = i })
		}
		w.want("beside a refused object", "b:9")
		w.change(func() {
			if len(w.attempts) != 12 {
				w.t.Errorf("events of another object repeated the refused changes: %v", w.attempts)
			}
		})
		time.Sleep(10 * time.Second)
		if s := w.loop.Status(); w.logs.Len() != 1 || s.Troubled != 1 || s.Problems[0].Object != "a" {
			w.t.Errorf("%d log lines, and %+v", w.logs.Len(), s)
		}
		w.change(func() { w.denied = "" })
		time.Sleep(10 * time.Second)
		w.want("after the retry", "a1:1 a2:1 b:9")
		if s := w.loop.Status(); s.Troubled != 0 {
			w.t.Errorf("Status() = %+v, want no troubled entries", s)
		}
	})
}

func TestInvalidObjectIsLoggedOnceForEachCause(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, cause := range []string{"bad name", "bad name", "bad port"} {
			w.event(func() { w.list.Problems = map[string]error{"a": errors.New(cause)} })
		}
		if s := w.loop.Status(); w.logs.Len() != 2 || s.Problems[0] != (reconcile.Problem{Object: "a", Error: "bad port"}) {
			w.t.Errorf("%d log lines, and %+v", w.logs.Len(), s)
		}
	})
}
