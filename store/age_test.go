package store

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// suspendLab starts servers, and returns the leader and the IDs of its followers.
func suspendLab(t *testing.T, ids ...string) (l *lab, leader *Store, followers []string) {
	l = newLab(t, "")
	for _, id := range ids {
		l.add(id, len(ids), false)
		l.start(id)
	}
	leader = l.settled(len(ids), time.Minute)
	time.Sleep(time.Second)
	return l, leader, slices.DeleteFunc(l.ids(), leader.HasID)
}

// TestAgeOfUnconfirmedLeader checks that neither leading nor stepping down makes a state current.
func TestAgeOfUnconfirmedLeader(t *testing.T) {
	for _, suspended := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l, leader, _ := suspendLab(t, "a", "b", "c")
			if age := leader.Age(); age != 0 {
				t.Errorf("a confirmed leader is %s old", age)
			}
			id := leader.cfg.NodeID
			l.connect(id, false)
			l.nodes[id].machine.Suspend(suspended)
			if suspended > 0 && leader.HasLease() {
				t.Error("the lease has outlasted a suspend")
			}
			for passed := suspended; passed < suspended+3*time.Second; passed += 50 * time.Millisecond {
				if age := leader.Age(); age < passed && passed >= leaseTime {
					t.Fatalf("%s after the last confirmation, the state is %s old (leader: %t)", passed, age, leader.IsLeader())
				}
				time.Sleep(50 * time.Millisecond)
			}
			l.connect(id, true)
			time.Sleep(15 * time.Second)
			if age := leader.Age(); age > time.Second {
				t.Errorf("the server has returned, and is %s old", age)
			}
		})
	}
}

// TestAgeOfSuspendedFollower suspends a follower and its leader, which the majority replaces meanwhile.
func TestAgeOfSuspendedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, leader, followers := suspendLab(t, "a", "b", "c", "d", "e")
		for _, id := range []string{leader.cfg.NodeID, followers[0]} {
			for _, other := range followers[1:] {
				l.cutBetween(id, other)
			}
			l.nodes[id].machine.Suspend(time.Minute)
		}
		for range 100 {
			leader.node.Load().Barrier(0) // makes the leader send a message
			time.Sleep(10 * time.Millisecond)
			if age := l.get(followers[0]).Age(); age < time.Minute {
				t.Fatalf("the follower is %s old", age)
			}
		}
	})
}

func TestSingleServerIsCurrentAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		l.add("a", 0, true)
		l.start("a")
		s := l.settled(1, time.Minute)
		l.nodes["a"].machine.Suspend(time.Minute)
		if age := s.Age(); age != 0 {
			t.Errorf("the only server is %s old", age)
		}
	})
}
