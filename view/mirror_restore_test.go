package view_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/view"
)

// emptyCluster returns a server of a new cluster, which has only its own node.
func emptyCluster() *server {
	s := newServer()
	s.cluster, s.epoch = "c2", 0
	s.apply(3, setNode("s1", "10.0.0.1"))
	return s
}

// replace makes s the only server, and waits until older answers are stale.
func (n *network) replace(s *server) {
	n.count(func() { n.servers = []*server{s} })
	n.drop()
	time.Sleep(5 * time.Second)
}

// TestNamesOutliveTheirCluster checks that known names stay stale, instead of absent,
// from the loss of all servers until a snapshot is restored into a new cluster.
func TestNamesOutliveTheirCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, next := newServer(), emptyCluster()
		lost.apply(50, set("a", "w", "web", ""), set("a", "d", "db", ""), set("a", "g", "gone", ""))
		net, path := newNetwork(lost), filepath.Join(t.TempDir(), "views")
		var replaced atomic.Int32
		m := newMirror(t, net, func(_ *view.MirrorConfig, d *view.MirrorDeps) {
			d.Saved, d.Replaced = newSaved(t, path), func() { replaced.Add(1) }
		})
		for _, name := range []string{"web", "db", "gone"} {
			say(m, t, name)
		}
		net.replace(next)
		want(t, "in the empty cluster", say(m, t, "web"), "web: a/w stale")
		restarted := newMirror(t, net, func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Saved = newSaved(t, path) })
		time.Sleep(time.Second)
		want(t, "after a restart", say(restarted, t, "web"), "web: a/w stale")

		next.apply(4, set("b", "d", "db", ""))
		time.Sleep(30 * time.Minute) // the subscriptions end meanwhile
		want(t, "registered again", say(m, t, "db"), "db: b/d")
		want(t, "half an hour later", say(m, t, "web"), "web: a/w stale")

		want(t, "the status awaits the restore", fmt.Sprint(m.Status().AwaitsRestore), "true")

		next.restore(9, set("x", "w", "web", ""))
		time.Sleep(time.Second)
		want(t, "restored", say(m, t, "web"), "web: x/w")
		want(t, "its agent may still register it", say(m, t, "gone"), "gone: a/g stale")
		time.Sleep(11 * time.Second)
		want(t, "neither restored nor registered", say(m, t, "gone"), "absent")
		time.Sleep(10 * time.Second) // the next sweep
		want(t, "the status awaits the restore", fmt.Sprint(m.Status().AwaitsRestore), "false")
		if n := replaced.Load(); n != 2 {
			t.Errorf("Replaced was called %d times, want one call for the cluster and one for the restore", n)
		}
	})
}

// TestWaitEndsWithLastKeptName checks that the status awaits a restore only while some name is kept, and that a second boot of the
// empty cluster gets the whole wait again.
func TestWaitEndsWithLastKeptName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full, empty := newServer(), emptyCluster()
		full.apply(50, set("a", "w", "web", ""), set("a", "d", "db", ""))
		net := newNetwork(full)
		m := newMirror(t, net)
		awaits := func() string {
			time.Sleep(2 * time.Second)
			return fmt.Sprint(m.Status().AwaitsRestore)
		}
		say(m, t, "web")
		say(m, t, "db")
		net.replace(empty)
		empty.apply(4, set("a", "d", "db", ""))
		want(t, "one of two names is registered again", awaits(), "true")
		net.replace(full)
		want(t, "the former cluster has returned", awaits(), "false")

		net.replace(empty)
		time.Sleep(30 * time.Minute)
		want(t, "the subscriptions have ended", awaits(), "true")
		want(t, "in the empty cluster again", say(m, t, "web"), "web: a/w stale")
		empty.apply(5, set("a", "w", "web", ""))
		want(t, "both names are registered again", awaits(), "false")
	})
}

// TestUnchangedNameIsSavedForNewCluster checks that a restart does not keep a name for a lost cluster, if the new one has had it.
func TestUnchangedNameIsSavedForNewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, next, later := newServer(), emptyCluster(), emptyCluster()
		lost.apply(50, set("a", "w", "web", ""))
		next.apply(50, set("a", "w", "web", ""))
		later.apply(60, setNode("s2", "10.0.0.2"))
		net, path := newNetwork(lost), filepath.Join(t.TempDir(), "views")
		saved := func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Saved = newSaved(t, path) }
		m := newMirror(t, net, saved)
		say(m, t, "web")
		net.replace(next)
		want(t, "in the new cluster", say(m, t, "web"), "web: a/w")
		restarted := newMirror(t, newNetwork(later), saved)
		time.Sleep(time.Second)
		want(t, "after a restart", say(restarted, t, "web"), "absent")
	})
}

// TestRestartAfterRestore checks that a restart begins the wait for a lost cluster's data again only if the wait may not be over.
func TestRestartAfterRestore(t *testing.T) {
	for name, c := range map[string]struct {
		ranFor time.Duration // after the restore
		awaits bool
	}{
		"stopped before the restore": {0, true},
		"while names are kept":       {time.Second, true},
		"after the wait":             {time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			lost, next := newServer(), emptyCluster()
			lost.apply(50, set("a", "w", "web", ""), set("a", "g", "gone", ""))
			next.restore(9, set("x", "w", "web", ""))
			net, path := newNetwork(lost), filepath.Join(t.TempDir(), "views")
			start := func(net *network) *view.Mirror {
				m := newMirror(t, net, func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Saved = newSaved(t, path) })
				say(m, t, "web")
				say(m, t, "gone")
				<-time.After(2 * time.Second)
				return m
			}
			start(net)
			if c.ranFor > 0 {
				net.replace(next)
				<-time.After(c.ranFor)
			}
			if got := start(newNetwork(next)).AwaitsRestore(lost.cluster); got != c.awaits {
				t.Errorf("%s: AwaitsRestore is %v", name, got)
			}
		})
	}
}

// TestNewClusterWithoutRestore checks that names and indexes of a lost cluster do not
// count forever.
func TestNewClusterWithoutRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newServer()
		lost.apply(50, set("a", "w", "web", ""))
		net := newNetwork(lost)
		m := newMirror(t, net)
		say(m, t, "web")
		if err := m.WaitIndex(t.Context(), 50); err != nil {
			t.Fatal(err)
		}
		net.replace(emptyCluster())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.WaitIndex(ctx, 20); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("waiting for an index that only the lost cluster had: %v", err)
		}
		time.Sleep(59 * time.Minute)
		want(t, "within the hour", say(m, t, "web"), "web: a/w stale")
		time.Sleep(2 * time.Minute)
		want(t, "after it", say(m, t, "web"), "absent")
	})
}

// TestNewClusterLacksToken checks that known names stay while a new cluster does not
// know the token, and that the own cluster can still revoke it.
func TestNewClusterLacksToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newServer()
		lost.apply(50, set("a", "d", "db", ""))
		net := newNetwork(lost)
		m := newMirror(t, net, func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Secret = "dns" })
		say(m, t, "db")
		r := &rights{names: map[string]string{}}
		unformed := view.NewFeed(view.DefaultFeedConfig(),
			view.FeedDeps{LeaderAge: func() time.Duration { return time.Hour }, FilterFor: r.judge}, view.NewDirectory())
		net.replace(&server{feed: unformed})
		want(t, "at a server without a cluster", say(m, t, "db"), "db: a/d stale")

		next := filteredFeed(r)
		net.replace(&server{feed: next})
		time.Sleep(time.Minute)
		want(t, "token unknown", say(m, t, "db"), "db: a/d stale")
		r.rule("dns", "all")
		time.Sleep(2 * time.Second)
		want(t, "token restored", say(m, t, "db"), "db: n1/db1")

		r.rule("dns", "")
		next.Reauthorize(t.Context())
		time.Sleep(time.Second)
		if _, _, err := m.Service(t.Context(), "", "db"); !errors.Is(err, view.ErrNoToken) {
			t.Errorf("token deleted: %v", err)
		}
	})
}

// TestHeartbeatOfAnotherCluster checks that a relay's heartbeats for a new cluster do not confirm a name of the former one.
func TestHeartbeatOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newServer()
		lost.apply(50, set("a", "w", "web", ""))
		net := newNetwork(lost)
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		net.count(func() {
			net.edit = func(e *view.Event) bool {
				e.Position.Cluster = "c2"
				return e.Heartbeat
			}
		})
		time.Sleep(3 * time.Second)
		want(t, "afterwards", say(m, t, "web"), "web: a/w stale")
	})
}

// A relay whose full copy is still that of the lost cluster must not restart the time for which its subscribers keep names.
func TestRestoreBehindRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, next := newServer(), emptyCluster()
		lost.apply(50, set("a", "w", "web", ""), set("a", "g", "gone", ""))
		next.restore(9, set("x", "w", "web", ""))
		net := newNetwork(lost)
		hub := newMirror(t, net, remote, asServer())
		branch := newMirror(t, throughHub{view.NewRelay(hub, view.DefaultFeedConfig())}, remote, asServer())
		time.Sleep(2 * time.Second)
		want(t, "at first", say(branch, t, "gone"), "gone: a/g")
		net.count(func() { net.lag = 100 * time.Millisecond })
		net.replace(next)
		want(t, "its agent may still register it", say(branch, t, "gone"), "gone: a/g stale")
		time.Sleep(9 * time.Second)
		want(t, "neither restored nor registered", say(branch, t, "gone"), "absent")
	})
}

// A relay that loses its server serves its last known answers, which may come from the lost cluster. They must not restart the time
// for which its subscribers keep names.
func TestLastKnownAnswerOfFormerCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lost, next := newServer(), emptyCluster()
		lost.apply(50, set("a", "w", "web", ""), set("a", "g", "gone", ""))
		next.restore(9, set("x", "w", "web", ""))
		far := newNetwork(lost)
		var replaced atomic.Int32
		m := newMirror(t, newRelays(t, 1, far), remote, func(_ *view.MirrorConfig, d *view.MirrorDeps) {
			d.Replaced = func() { replaced.Add(1) }
		})
		time.Sleep(time.Second)
		want(t, "at first", ask(t, m, "gone"), "gone: a/g")
		far.replace(next)
		want(t, "its agent may still register it", ask(t, m, "gone"), "gone: a/g stale")
		far.isolate(true)
		time.Sleep(20 * time.Second)
		want(t, "without a server", ask(t, m, "gone"), "gone: a/g stale")
		far.isolate(false)
		time.Sleep(3 * time.Second)
		want(t, "long after the restore", ask(t, m, "gone"), "absent")
		if n := replaced.Load(); n != 1 {
			t.Errorf("Replaced was called %d times, want one call for the restored cluster", n)
		}
	})
}
