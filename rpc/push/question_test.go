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

func TestQuestionsArePaced(t *testing.T) {
	const agents, window = 600, 256
	for takes, wantLate := range map[time.Duration]int{time.Millisecond: 0, 600 * time.Millisecond: agents - 2*window} {
		synctest.Test(t, func(t *testing.T) {
			d := newDatacenter(t)
			var busy atomic.Int32
			d.client.Answer = func(ctx context.Context, _ rpc.Question) rpc.Answer {
				defer busy.Add(-1)
				if n := busy.Add(1); n > window {
					t.Errorf("%d agents are asked at once", n)
				}
				sleep.For(ctx, takes)
				return rpc.Answer{}
			}
			for i := range agents {
				client, node := *d.client, strconv.Itoa(i)
				client.Pong = func() push.Pong { return push.Pong{NodeID: "id", Token: "token of " + node} }
				s, err := client.Open(t.Context(), d.dial(), push.Request{Node: node}, time.Second)
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				go func() {
					for _, err := s.Recv(); err == nil; _, err = s.Recv() {
					}
				}()
			}
			synctest.Wait()
			got := map[inquiry.Cause]int{}
			err := d.server.Ask(t.Context(), rpc.Question{}, rpc.Audience{}, func(_ string, a rpc.Answer) { got[a.Cause]++ })
			if err != nil || got[inquiry.Late] != wantLate || got[""] != agents-wantLate {
				t.Errorf("with answers that take %v: got %v and %v, want %d late ones", takes, got, err, wantLate)
			}
		})
	}
}
