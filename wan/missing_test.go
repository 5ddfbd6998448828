package wan

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
)

func (l *lab) stop(dc, i int) {
	l.t.Helper()
	name := fmt.Sprintf("n%d.dc%d", i, dc)
	if err := l.pools[name].Close(); err != nil {
		l.t.Fatal(err)
	}
	delete(l.pools, name)
}

func (l *lab) leave(dc, i int) {
	l.t.Helper()
	if err := l.pools[fmt.Sprintf("n%d.dc%d", i, dc)].Leave(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	l.stop(dc, i)
}

// list reports whether all running servers of dc1 list exactly these datacenters.
func (l *lab) list(want string) func() bool {
	return func() bool {
		for name, p := range l.pools {
			if strings.HasSuffix(name, ".dc1") && names(p) != want {
				return false
			}
		}
		return true
	}
}

// joinedByHand returns two servers of dc1 and one of dc2, without retry_join_wan.
func joinedByHand(t *testing.T) *lab {
	l := newLab(t)
	l.open(1, 1)
	l.open(1, 2)
	if _, err := l.open(2, 1).Join(t.Context(), []string{ip(1, 1)}); err != nil {
		t.Fatal(err)
	}
	l.await(time.Minute, "all know all", l.all("n1.dc1 n1.dc2 n2.dc1"))
	return l
}

func (l *lab) loseSecond() {
	l.stop(2, 1)
	l.await(3*time.Minute, "dc2 has failed", l.all("n1.dc1 n2.dc1"))
}

func TestFailedDatacenterSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := joinedByHand(t)
		defer l.close()
		l.loseSecond()
		for range 2 {
			l.stop(1, 1)
			l.stop(1, 2)
			if got := SavedDatacenters(l.config(1, 1)); !slices.Equal(got, []string{"dc2"}) {
				t.Errorf("saved datacenters: %v", got)
			}
			l.open(1, 1)
			l.open(1, 2)
			l.await(0, "dc2 is known at once", l.list("dc1 dc2"))
			time.Sleep(5 * time.Minute)
		}
		members := l.pools["n1.dc1"].Members()
		if m := members[1]; m.Name != "n1.dc2" || m.Status != gossip.StatusFailed || m.Server.Addr.String() != ip(2, 1)+":8300" {
			t.Errorf("members: %+v", members)
		}
		l.open(1, 3)
		l.await(time.Minute, "a new server knows dc2", l.list("dc1 dc2"))
		if err := os.Remove(l.config(2, 1).KnownPath); err != nil { // so that only dc1 can find the other
			t.Fatal(err)
		}
		l.open(2, 1)
		l.await(time.Minute, "they find each other", l.all("n1.dc1 n1.dc2 n2.dc1 n3.dc1"))
	})
}

// A frozen server accepts the connection of a join, and must not hold up the join of another saved server.
func TestSavedServersBesideFrozenOne(t *testing.T) {
	for _, frozen := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			l := joinedByHand(t)
			defer l.close()
			l.stop(2, 1)
			l.net.Host(ip(1, frozen)).Freeze()
			defer l.net.Host(ip(1, frozen)).Thaw()
			p := l.open(2, 1)
			l.await(time.Second, "the running server is found", func() bool { return len(p.AgentPool.Members()) > 1 })
		})
	}
}

func TestDamagedFileIsReplacedFromOtherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := joinedByHand(t)
		defer l.close()
		l.loseSecond()
		for _, text := range []string{"{", `[{"Name":"x.dc9","Datacenter":"dc9","Seen":"2100-01-01T00:00:00Z"}]`} {
			l.stop(1, 1)
			if err := os.WriteFile(l.config(1, 1).KnownPath, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			l.open(1, 1)
			l.await(time.Minute, "dc2 is known again", l.list("dc1 dc2"))
		}
	})
}

// TestGoneDatacenterStaysGone removes dc2 in each way, while the server n2 has it in its pool, has
// it on its disk only, or is stopped.
func TestGoneDatacenterStaysGone(t *testing.T) {
	must := func(l *lab, err error) {
		if err != nil {
			l.t.Fatal(err)
		}
	}
	removals := map[string]func(*lab){
		"forget":      func(l *lab) { must(l, l.pools["n1.dc1"].RemoveDatacenter("dc2", false)) },
		"force-leave": func(l *lab) { must(l, l.pools["n1.dc1"].ForceLeave("n1.dc2", false)) },
		"prune":       func(l *lab) { must(l, l.pools["n1.dc1"].ForceLeave("n1.dc2", true)) },
	}
	restart := func(l *lab, i int) {
		l.stop(1, i)
		l.open(1, i)
		time.Sleep(time.Minute)
	}
	states := map[string]func(*lab){
		"in both pools": func(*lab) {},
		"n1 restarted":  func(l *lab) { restart(l, 1) },
		"n2 restarted":  func(l *lab) { restart(l, 2) },
		"n2 stopped":    func(l *lab) { l.stop(1, 2) },
	}
	for removal, remove := range removals {
		for state, prepare := range states {
			t.Run(removal+", "+state, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := joinedByHand(t)
					defer l.close()
					l.loseSecond()
					prepare(l)
					time.Sleep(time.Second)
					remove(l)
					l.await(time.Minute, "dc2 is gone", l.list("dc1"))
					l.stop(1, 1)
					l.open(1, 1)
					l.await(0, "dc2 is gone after a restart", l.list("dc1"))
					if l.pools["n2.dc1"] == nil {
						l.open(1, 2)
					}
					time.Sleep(time.Minute)
					l.await(0, "dc2 is gone at both servers", l.list("dc1"))
				})
			})
		}
	}
}

func TestLeftDatacenterStaysGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := joinedByHand(t)
		defer l.close()
		l.stop(1, 2)
		l.leave(2, 1)
		l.await(time.Minute, "dc2 has left", l.list("dc1"))
		l.stop(1, 1)
		l.open(1, 1)
		l.open(1, 2)
		l.await(time.Minute, "the server that missed the leave hears of it", l.list("dc1"))
		second := l.open(2, 1)
		time.Sleep(5 * time.Minute)
		if got := names(second); got != "dc2" || !l.list("dc1")() {
			t.Errorf("dc2 has returned by itself, and lists %q", got)
		}
	})
}

// TestAllAreOffForLong has no retry_join_wan, so only the saved servers can bring the datacenters together again.
func TestAllAreOffForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := joinedByHand(t)
		defer l.close()
		l.loseSecond()
		l.stop(1, 1)
		l.stop(1, 2)
		time.Sleep(10 * DefaultConfig().Gossip.ReconnectTimeout)
		p := l.open(1, 1)
		l.await(0, "dc2 is still known", l.list("dc1 dc2"))
		l.open(2, 1)
		l.await(time.Minute, "they meet", func() bool { return strings.Contains(alive(p), "n1.dc2") })
	})
}
