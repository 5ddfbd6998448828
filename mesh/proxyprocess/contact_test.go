package proxyprocess

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/harness"
	"consul.internal/view"
)

func TestAnswersAgeWithoutAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var machine harness.Suspender
		m := &New(Config{}, Deps{Clock: machine.Clock}).memory
		k := key{Subject: view.EndpointsSubject("db")}
		m.restore([]*answer{{Key: k}})
		check := func(when string, m *memory, stale bool, age time.Duration) {
			t.Helper()
			if _, st, err := m.Endpoints(t.Context(), "", "db"); err != nil || st.Stale != stale || st.Age < age {
				t.Errorf("%s: Endpoints has state %+v, %v; want stale: %t and an age of at least %v", when, st, err, stale, age)
			}
		}
		replies := make(chan struct{})
		runAgent := func(d time.Duration) {
			for end := time.After(d); ; {
				select {
				case replies <- struct{}{}:
				case <-end:
					return
				}
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer close(replies)
		defer stop()
		wg.Go(func() { m.contact.watch(ctx, func(context.Context) { <-replies }) })

		runAgent(time.Minute)
		check("with an agent", m, false, 0)
		time.Sleep(time.Minute)
		check("with a frozen agent", m, true, time.Minute)
		successor := &New(Config{}, Deps{}).memory
		successor.restore(m.answers())
		check("in a successor", successor, true, time.Minute)
		runAgent(beat)
		check("before the agent has revised its answers", m, true, time.Minute)
		runAgent(2 * beat)
		check("after that", m, false, 0)

		machine.Suspend(time.Hour)
		check("after a suspend", m, true, time.Hour)
		m.connect(nil)
		m.put(&answer{Key: k})
		check("when a new session has repeated the answer", m, false, 0)

		m.put(&answer{Key: k, Loading: true, Err: &failure{Text: "not loaded"}})
		runAgent(time.Minute)
		check("while the agent loads", m, true, time.Minute)
	})
}
