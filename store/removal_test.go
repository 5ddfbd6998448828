package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
)

// grown returns a cluster that the server a has started alone, and that the others have joined.
func grown(t *testing.T, others ...string) *lab {
	l := newLab(t, "")
	l.add("a", 0, true)
	l.start("a")
	l.grow(others...)
	l.settled(1+len(others), 30*time.Second)
	return l
}

func (l *lab) grow(ids ...string) {
	for _, id := range ids {
		l.add(id, 0, false)
		l.start(id)
	}
}

// wantVoters checks the voters, and a write, after autopilot has had time to act.
func (l *lab) wantVoters(when string, want ...string) {
	l.t.Helper()
	time.Sleep(20 * time.Second)
	if err := l.write(1); err != nil {
		l.t.Fatalf("%s: a write fails: %v", when, err)
	}
	var got []string
	for _, sv := range votersOf(l.leader().node.Load().servers()) {
		got = append(got, string(sv.ID))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		l.t.Fatalf("%s: the voters are %v, want %v", when, got, want)
	}
}

// depart takes a server out of the pool, so that the leader does not add it again, and removes it from raft.
func (l *lab) depart(id string) error {
	l.mu.Lock()
	l.nodes[id].left = true
	l.mu.Unlock()
	return l.leader().Members().RemoveServer(l.t.Context(), id)
}

func TestDeadVoterStaysUntilReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := grown(t, "b", "c")
		l.stop("a")
		l.wantVoters("the leader of three is dead", "a", "b", "c")
		l.grow("d")
		l.wantVoters("d has replaced a", "b", "c", "d")
		l.grow("e", "f")
		l.settled(5, 30*time.Second)
		l.stop("e")
		l.stop("f")
		l.wantVoters("two of five died right after their promotion", "b", "c", "d", "e", "f")
		l.grow("g")
		l.wantVoters("g has replaced only one", "b", "c", "d", "f", "g")
		if err := errors.Join(l.depart("f"), l.depart("g")); err != nil {
			t.Fatal(err)
		}
		l.wantVoters("the operator has shrunk the cluster", "b", "c", "d")
		l.stop("d")
		l.grow("h")
		l.wantVoters("h has replaced d in the smaller cluster", "b", "c", "h")
	})
}

// TestServersBeyondBootstrapExpect starts a fourth server, and then stops one of the first three.
func TestServersBeyondBootstrapExpect(t *testing.T) {
	for enrolled, want := range map[bool][]string{false: {"b", "c", "d"}, true: {"a", "b", "c", "d"}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, "")
			l.tune = func(c *Config) { c.Enrolled = enrolled }
			for _, id := range []string{"a", "b", "c", "d"} {
				l.add(id, 3, false)
				l.start(id)
			}
			l.settled(4, 30*time.Second)
			l.stop("a")
			l.wantVoters("a is dead", want...)
		})
	}
}

func TestRemovalKeepsMajority(t *testing.T) {
	for _, c := range []struct {
		name                        string
		others, dead, leaving, want []string
	}{
		{"all run", []string{"b", "c"}, nil, []string{"b"}, []string{"a", "c"}},
		{"the dead one", []string{"b", "c"}, []string{"c"}, []string{"c"}, []string{"a", "b"}},
		{"one of three is dead", []string{"b", "c"}, []string{"c"}, []string{"b"}, []string{"a"}},
		{"one of five is dead", []string{"b", "c", "d", "e"}, []string{"e"}, []string{"b"}, []string{"a", "c", "d", "e"}},
		{"several at once", []string{"b", "c", "d", "e"}, []string{"e"}, []string{"b", "c", "d"}, []string{"a"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := grown(t, c.others...)
				for _, id := range c.dead {
					l.stop(id)
				}
				var wg sync.WaitGroup
				for _, id := range c.leaving {
					wg.Go(func() {
						if err := l.depart(id); err != nil {
							t.Errorf("the removal of %s fails: %v", id, err)
						}
						l.stop(id)
					})
				}
				wg.Wait()
				l.wantVoters("after the removal", c.want...)
			})
		})
	}
}

// TestRemovalWithoutMajority checks that a leader which has just been cut off removes nobody.
func TestRemovalWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := grown(t, "b", "c")
		leader := l.leader()
		time.Sleep(time.Millisecond)
		l.connect("a", false)
		time.Sleep(time.Millisecond)
		err := leader.Members().RemoveServer(t.Context(), "b")
		if servers := leader.node.Load().servers(); (!errors.Is(err, fault.NotLeader) && !errors.Is(err, fault.NoLeader)) || len(servers) != 3 {
			t.Errorf("the removal ends with %v, and leaves the servers %v", err, servers)
		}
	})
}

// TestPromotionWaitsForRemoval promotes a server while its removal waits for the other voters' heartbeats.
func TestPromotionWaitsForRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := grown(t, "b", "c")
		l.stop("c") // the removal of b now waits for c
		var removal sync.WaitGroup
		removal.Go(func() {
			if err := l.depart("b"); err != nil {
				t.Errorf("RemoveServer(b) = %v", err)
			}
		})
		time.Sleep(100 * time.Millisecond)
		if err := l.get("a").Members().PromoteServer(t.Context(), "b"); !errors.Is(err, fault.NotFound) {
			t.Errorf("PromoteServer(b) during its removal = %v, want NotFound", err)
		}
		removal.Wait()
	})
}

// TestRemovalDuringConsistentRead removes the other one of two voters, while a consistent read waits for its answer.
func TestRemovalDuringConsistentRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := grown(t, "b")
		leader := l.leader()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		l.cutBetween("a", "b")
		during := make(chan error, 1)
		go func() { during <- leader.VerifyLeader(ctx) }()
		synctest.Wait()
		if err := errors.Join(l.depart("b"), <-during, leader.VerifyLeader(ctx)); err != nil {
			t.Errorf("the removal, a read during it and a read after it return %v, want no error", err)
		}
	})
}

func TestRemoveSilentSparesWhatAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const silence = 10 * time.Second
		l := grown(t, "b", "c")
		members := l.get("a").Members()
		refuses := func(when, id string) {
			t.Helper()
			if err := members.RemoveSilent(t.Context(), id, silence); !errors.Is(err, fault.Conflict) {
				t.Errorf("%s: RemoveSilent(%s) returns %v, want a conflict", when, id, err)
			}
		}
		refuses("the leader", "a")
		refuses("a server that answers", "b")
		l.connect("c", false)
		time.Sleep(silence / 2)
		refuses("a short silence", "c")
		refuses("b is part of a bare majority", "b") // RemoveServer would remove both b and c
		if !members.Answers(t.Context(), "b") || !members.Answers(t.Context(), "c") {
			t.Error("Answers is false for b, which answers heartbeats, or for c, which answers calls")
		}
		l.stop("c")
		time.Sleep(silence)
		if members.Answers(t.Context(), "c") {
			t.Error("Answers is true for a stopped server")
		}
		if err := members.RemoveSilent(t.Context(), "c", silence); err != nil {
			t.Errorf("RemoveSilent of a stopped server returns %v", err)
		}
		l.wantVoters("c was silent", "a", "b")
	})
}
