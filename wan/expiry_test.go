package wan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/harness"
)

const (
	// shortTimeout is the lowest valid reconnect timeout.
	shortTimeout = 8 * time.Hour
	// afterStart is long enough for a server that has started to expire its records.
	afterStart = 2 * lastChance
)

// withTwoRemoteServers has n1 in dc1, and n1 and n2 in dc2.
func withTwoRemoteServers(t *testing.T, edit func(*Config), test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		l.edit = edit
		l.open(1, 1)
		l.open(2, 1)
		harness.Good(l.open(2, 2).Join(t.Context(), []string{ip(1, 1)}))(t)
		l.await(time.Minute, "all know all", l.all("n1.dc1 n1.dc2 n2.dc2"))
		test(l)
	})
}

// wantFailed compares the members that a server lists as failed.
func (l *lab) wantFailed(at, when, want string) {
	l.t.Helper()
	var failed []string
	for _, m := range l.pools[at].Members() {
		if m.Status == gossip.StatusFailed {
			failed = append(failed, m.Name)
		}
	}
	if got := strings.Join(failed, " "); got != want {
		l.t.Fatalf("%s: %s lists %q as failed, want %q", when, at, got, want)
	}
}

// skipMonth stops all servers for 30 days, and then runs n1 of the given datacenters.
func (l *lab) skipMonth(datacenters ...int) {
	for name, p := range l.pools {
		harness.Must(l.t, p.Close())
		delete(l.pools, name)
	}
	time.Sleep(30 * 24 * time.Hour)
	for _, dc := range datacenters {
		l.open(dc, 1)
	}
	time.Sleep(afterStart)
}

// fail stops a server of dc2, and waits until the others have noticed.
func (l *lab) fail(i int) {
	l.stop(2, i)
	time.Sleep(3 * time.Minute)
}

func TestReapedDatacenterStays(t *testing.T) {
	withTwoRemoteServers(t, func(c *Config) { c.Gossip.ReconnectTimeout = shortTimeout }, func(l *lab) {
		l.fail(1)
		l.fail(2)
		p := l.pools["n1.dc1"]
		time.Sleep(shortTimeout - 10*time.Minute)
		if got := p.Problems(); len(got) > 0 {
			t.Errorf("before the timeout, Problems() = %v, want none", got)
		}
		l.await(15*time.Minute, "serf reaps dc2", func() bool {
			l.wantFailed("n1.dc1", "while serf reaps", "n1.dc2 n2.dc2")
			return len(p.AgentPool.Members()) == 1
		})
		time.Sleep(afterStart)
		l.wantFailed("n1.dc1", "after the timeout", "n1.dc2 n2.dc2")
		if got := p.Problems(); len(got) != 1 || !strings.Contains(got[0].Text, `"consul federation forget dc2"`) {
			t.Errorf("Problems() = %v, want the command that forgets dc2", got)
		}
		l.edit = func(c *Config) { c.KnownPath = "" } // so that only dc1 can find the other
		l.open(2, 1)
		l.await(slowRedial+20*time.Second, "they meet", l.all("n1.dc1 n1.dc2"))
		if got := p.Problems(); len(got) > 0 {
			t.Errorf("after the return, Problems() = %v, want none", got)
		}
	})
}

func TestWhichFailedServersExpire(t *testing.T) {
	forceLeave := func(l *lab, prune bool) { harness.Must(l.t, l.pools["n1.dc1"].ForceLeave("n2.dc2", prune)) }
	for name, tt := range map[string]struct {
		story   func(*lab) // n1.dc2 has failed
		limited bool
		want    string
	}{
		"the other fails":             {story: func(l *lab) { l.fail(2) }, want: "n1.dc2 n2.dc2"},
		"the other fails, with limit": {story: func(l *lab) { l.fail(2) }, limited: true},
		"the other leaves":            {story: func(l *lab) { l.leave(2, 2) }},
		"the other had left before": {want: "n1.dc2", story: func(l *lab) {
			l.open(2, 1)
			l.await(time.Minute, "all know all", l.all("n1.dc1 n1.dc2 n2.dc2"))
			l.leave(2, 2)
			l.fail(1)
		}},
		"it returns after the other has left": {want: "n1.dc2", story: func(l *lab) {
			l.leave(2, 2)
			l.open(2, 1)
			l.await(time.Minute, "they meet", l.all("n1.dc1 n1.dc2"))
			l.fail(1)
		}},
		"the other is forced to leave":        {want: "n1.dc2", story: func(l *lab) { l.fail(2); forceLeave(l, false) }},
		"the other is pruned":                 {want: "n1.dc2", story: func(l *lab) { l.fail(2); forceLeave(l, true) }},
		"the other is forced before it fails": {want: "n1.dc2", story: func(l *lab) { l.stop(2, 2); forceLeave(l, false) }},
		"a third server forces it before it fails": {want: "n1.dc2", story: func(l *lab) {
			third := l.open(3, 1, ip(1, 1))
			l.await(time.Minute, "all know all", l.all("n1.dc1 n1.dc3 n2.dc2"))
			l.stop(2, 2)
			harness.Must(l.t, third.ForceLeave("n2.dc2", false))
			time.Sleep(3 * time.Minute)
			l.leave(3, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoRemoteServers(t, func(c *Config) { c.ExpireDatacenters = tt.limited }, func(l *lab) {
				l.fail(1)
				tt.story(l)
				time.Sleep(3 * time.Minute)
				l.skipMonth(1)
				l.wantFailed("n1.dc1", "after a month", tt.want)
			})
		})
	}
}

func TestFailedServerExpiresBesideLiveOne(t *testing.T) {
	withTwoRemoteServers(t, nil, func(l *lab) {
		l.fail(2)
		time.Sleep(afterStart)
		l.wantFailed("n1.dc1", "before the timeout", "n2.dc2")
		l.skipMonth(1, 2)
		l.wantFailed("n1.dc1", "after a month", "")
	})
}

func TestDuplicateExpiresNoServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		first := func() *machine { return l.boot(&machine{dc: 1, cluster: 1, i: 1}) }
		duplicate := func() *machine { return l.boot(&machine{dc: 2, cluster: 3, i: 1}, ip(1, 1)) }
		first()
		chosen := l.boot(&machine{dc: 2, cluster: 2, i: 1}, ip(1, 1))
		time.Sleep(time.Minute)
		harness.Must(t, chosen.Close())
		leaving := l.boot(&machine{dc: 2, cluster: 3, i: 2}, ip(1, 1))
		duplicate()
		time.Sleep(3 * time.Minute)
		harness.Must(t, leaving.Leave(t.Context()))
		time.Sleep(time.Minute)
		l.skipMonth()
		first()
		duplicate()
		time.Sleep(afterStart)
		l.wantFailed(ip(1, 1), "after a month", "c2n1.dc2")
	})
}

// TestAbsentServerRevivesNoSite starts a server that was off while dc2 was dismantled a month ago.
func TestAbsentServerRevivesNoSite(t *testing.T) {
	withTwoRemoteServers(t, nil, func(l *lab) {
		l.open(1, 2)
		l.await(time.Minute, "all know all", l.all("n1.dc1 n1.dc2 n2.dc1 n2.dc2"))
		l.stop(1, 2)
		l.fail(1)
		l.leave(2, 2)
		time.Sleep(time.Minute)
		l.skipMonth(1)
		l.open(1, 2)
		time.Sleep(afterStart)
		l.await(0, "dc2 stays gone", l.list("dc1"))
	})
}

func TestMissingServerBlocksKeyRemoval(t *testing.T) {
	keys := []string{gossip.EncodeKey([]byte("0123456789abcdef")), gossip.EncodeKey([]byte("fedcba9876543210"))}
	withTwoRemoteServers(t, func(c *Config) { c.Gossip.Encryption.Keys = keys }, func(l *lab) {
		l.skipMonth(1)
		p := l.pools["n1.dc1"]
		if blocking, err := p.CheckRemoval(l.t.Context(), keys[1], 0); err == nil || len(blocking) != 2 {
			t.Errorf("CheckRemoval() = %v, %v, want a refusal for both servers of dc2", blocking, err)
		}
		harness.Must(t, p.RemoveDatacenter("dc2", false))
		if blocking, err := p.CheckRemoval(l.t.Context(), keys[1], 0); err != nil {
			t.Errorf("after dc2 was forgotten, CheckRemoval() = %v, %v, want no refusal", blocking, err)
		}
	})
}

func TestFullTableDropsOldestLeftServer(t *testing.T) {
	k := newKnownServers(Config{})
	for i := range maxKnown {
		k.put(remoteServer{Name: fmt.Sprint(i), Left: i == 7 || i == 9, Seen: time.Unix(int64(i), 0)})
	}
	for _, tt := range []struct{ name, drops string }{{"a", "7"}, {"b", "9"}, {"c", "c"}} {
		k.put(remoteServer{Name: tt.name})
		all := k.list(func(remoteServer) bool { return true })
		if len(all) != maxKnown || slices.ContainsFunc(all, func(r remoteServer) bool { return r.Name == tt.drops }) {
			t.Errorf("put(%s) leaves %d records, want %d without %s", tt.name, len(all), maxKnown, tt.drops)
		}
	}
}
