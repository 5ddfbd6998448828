package push_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
)

func TestQuestionNeedsNodeWrite(t *testing.T) {
	for token, want := range map[string]inquiry.Cause{"token of a": "", "token of b": inquiry.NoRight} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatacenter(t)
			var asked atomic.Bool
			d.client.Pong = func() push.Pong { return push.Pong{NodeID: "id", Token: token} }
			d.client.Answer = func(context.Context, rpc.Question) rpc.Answer {
				asked.Store(true)
				return rpc.Answer{}
			}
			s, err := d.client.Open(t.Context(), d.dial(), push.Request{Node: "a"}, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			go func() {
				for _, err := s.Recv(); err == nil; _, err = s.Recv() {
				}
			}()
			synctest.Wait()
			var got []inquiry.Cause
			err = d.server.Ask(t.Context(), rpc.Question{}, rpc.Audience{}, func(_ string, a rpc.Answer) { got = append(got, a.Cause) })
			if synctest.Wait(); err != nil || !slices.Equal(got, []inquiry.Cause{want}) || asked.Load() != (want == "") {
				t.Errorf("with %q: got %q and %v, want %q; the agent has seen the question: %t", token, got, err, want, asked.Load())
			}
		})
	}
}

// connectAgents opens sessions whose agents answer by calling answer with their number.
func connectAgents(t *testing.T, d *datacenter, agents int, answer func(ctx context.Context, agent int)) {
	for i := range agents {
		client, node := *d.client, strconv.Itoa(i)
		client.Pong = func() push.Pong { return push.Pong{NodeID: "id", Token: "token of " + node} }
		client.Answer = func(ctx context.Context, _ rpc.Question) rpc.Answer {
			answer(ctx, i)
			return rpc.Answer{}
		}
		s, err := client.Open(t.Context(), d.dial(), push.Request{Node: node}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		go func() {
			for _, err := s.Recv(); err == nil; _, err = s.Recv() {
			}
		}()
	}
	synctest.Wait()
}

func TestQuestionsArePaced(t *testing.T) {
	const agents, window, windowTime = 600, 256, 50 * time.Millisecond
	for _, takes := range []time.Duration{time.Millisecond, 600 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatacenter(t)
			var busy atomic.Int32
			connectAgents(t, d, agents, func(ctx context.Context, _ int) {
				if n := busy.Add(1); n > window {
					t.Errorf("%d agents are asked at once", n)
				}
				first := min(takes, windowTime-time.Nanosecond)
				sleep.For(ctx, first)
				busy.Add(-1)
				sleep.For(ctx, takes-first)
			})
			got := map[inquiry.Cause]int{}
			err := d.server.Ask(t.Context(), rpc.Question{}, rpc.Audience{}, func(_ string, a rpc.Answer) { got[a.Cause]++ })
			if err != nil || got[""] != agents {
				t.Errorf("with answers that take %v: got %v and %v, want %d answers", takes, got, err, agents)
			}
		})
	}
}

// TestSizesFrozenAgents has more frozen agents than the window of a question has places.
func TestSizesFrozenAgents(t *testing.T) {
	const agents, frozen = 2000, 300
	synctest.Test(t, func(t *testing.T) {
		d := newDatacenter(t)
		connectAgents(t, d, agents, func(ctx context.Context, agent int) {
			if sleep.For(ctx, 20*time.Millisecond); agent < frozen {
				<-ctx.Done()
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), rpc.ServerAnswerTime)
		defer cancel()
		reported, wrong := 0, 0
		err := d.server.Ask(ctx, rpc.Question{}, rpc.Audience{}, func(node string, a rpc.Answer) {
			agent, _ := strconv.Atoi(node)
			if reported++; (a.Cause == inquiry.Late) != (agent < frozen) {
				wrong++
			}
		})
		if err != nil || reported != agents || wrong > 0 {
			t.Errorf("Ask reported %d agents, %d of them wrongly, and %v; want %d with only the frozen ones late", reported, wrong, err, agents)
		}
	})
}
