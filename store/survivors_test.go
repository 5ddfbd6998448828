package store

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
)

// beside returns a lab in which the empty server x runs beside a, whose cluster has lost its quorum.
func beside(t *testing.T, expect int) (*lab, *Store) {
	l := grown(t, "b", "c")
	l.stop("b")
	l.stop("c")
	time.Sleep(5 * time.Second)
	l.add("x", expect, false)
	return l, l.start("x")
}

// wantPromise asks a server as a coordinator does that knows no other servers. refusal is part of the reason, or "" for a promise.
func wantPromise(t *testing.T, when string, s *Store, archive, refusal string) {
	t.Helper()
	r, err := s.Bootstrapper().Answer(t.Context(), &rpc.PledgeRequest{Ballot: rpc.Ballot{Round: 9, By: "w"}, Archive: archive})
	if err != nil || r.Granted != (refusal == "") || !strings.Contains(r.Reason, refusal) {
		t.Errorf("%s: Answer returns %+v, %v; want the refusal %q", when, r, err, refusal)
	}
}

// The coordinator may learn of the other empty servers before it learns of the survivor, so each founder must refuse by itself.
func TestFounderRefusesBesideData(t *testing.T) {
	for _, expect := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			l, x := beside(t, expect)
			wantPromise(t, "before x has asked the survivor", x, "", "server a belongs to cluster")
			wantPromise(t, "an archive beside a live cluster", x, "sum", "server a belongs to cluster")
			time.Sleep(time.Second)
			l.stop("a")
			time.Sleep(time.Hour)
			wantPromise(t, "the survivor is stopped", x, "", "server a has the cluster's data")
			if got := x.AwaitedSurvivors(t.Context()); !slices.Equal(got, []string{"a"}) {
				t.Errorf("AwaitedSurvivors returns %v, want only a, because x has never met b and c", got)
			}
			wantPromise(t, "an archive", x, "sum", "")
		})
	}
}

func TestWaitForSurvivorEnds(t *testing.T) {
	for name, end := range map[string]func(*lab){
		"it has left":      func(l *lab) { l.mu.Lock(); l.nodes["a"].left = true; l.mu.Unlock() },
		"it returns empty": func(l *lab) { l.add("a", 0, false); l.start("a") },
		"x restarts":       func(l *lab) { l.stop("x"); l.start("x") },
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := beside(t, 0)
			time.Sleep(time.Second)
			l.stop("a")
			end(l)
			time.Sleep(time.Second)
			wantPromise(t, name, l.get("x"), "", "")
		})
	}
}
