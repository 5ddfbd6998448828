package main

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/sleep"
)

// scripted returns a simulation whose runs take 10 s on a busy machine, of which they compute for one. They pass unless outcomes has their seed.
func scripted(outcomes map[uint64]outcome) func(context.Context, uint64) outcome {
	return func(ctx context.Context, seed uint64) outcome {
		if !sleep.For(ctx, 10*time.Second+time.Duration(seed)*time.Millisecond) {
			return outcome{err: errors.New("was killed")}
		}
		o := outcomes[seed]
		o.cpu = time.Second
		return o
	}
}

func TestSearch(t *testing.T) {
	breaks := func(promises ...string) outcome { return outcome{broken: promises} }
	patched := map[uint64]outcome{4: breaks("G5"), 6: breaks("R1"), 7: {err: errors.New("crashes")}, 8: breaks("G5"), 9: breaks("R1", "keys")}
	reasons := map[uint64]string{6: "breaks R1", 7: "crashes", 8: "breaks G5, but without the patch its plan breaks status"}
	for _, c := range []struct {
		name  string
		jobs  int
		limit time.Duration
		want  result
	}{
		{"found", 1, time.Hour, result{promise: "keys", seed: 9, cpu: 5 * time.Second, tried: 5, others: 3}},
		{"found by two", 2, time.Hour, result{promise: "keys", seed: 9, cpu: 5 * time.Second, tried: 5, others: 3}},
		{"not found in time", 1, 4 * time.Second, result{cpu: 4 * time.Second, tried: 4, others: 3}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ignored := map[uint64]string{}
			got := search{
				promises: []string{"G5", "keys"}, first: 5, jobs: c.jobs, limit: c.limit,
				patched: scripted(patched), unpatched: scripted(map[uint64]outcome{8: breaks("status")}),
				ignored: func(seed uint64, why string) { ignored[seed] = why },
			}.run(t.Context())
			if got != c.want || !maps.Equal(ignored, reasons) {
				t.Errorf("%s: got %+v and %v, want %+v and %v", c.name, got, ignored, c.want, reasons)
			}
		})
	}
}
