package view

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/changefeed"
)

func TestRestoreWindowCloses(t *testing.T) {
	for name, c := range map[string]struct {
		next Position
		want time.Duration
	}{
		"empty cluster":               {Position{"new", 0, 1}, restoreWait},
		"restored cluster":            {Position{"new", 1, 1}, resyncWait},
		"accepted cluster":            {Position{"new", changefeed.EpochAccepted, 1}, 0},
		"restore in the same cluster": {Position{"old", 1, 1}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w restoreWindow
			var e entry
			old := Position{"old", 0, 9}
			e.value.Store(&value{content: content{node: new(Node)}, position: old})
			if changed, replaced := w.note(old); !changed || replaced {
				t.Errorf("%s: at the first position, changed is %v and replaced is %v", name, changed, replaced)
			}
			if _, replaced := w.note(c.next); !replaced {
				t.Errorf("%s: the replacement is not reported", name)
			}
			began := time.Now()
			for w.mustKeep(&e) && time.Since(began) <= restoreWait {
				time.Sleep(time.Second)
				c.next.Index++
				w.note(c.next) // later events must not extend the window
			}
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: the name is kept for %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestOnlyAnotherClusterAwaitsTheToken(t *testing.T) {
	var w restoreWindow
	if w.awaitsToken("new") {
		t.Error("a token that was never accepted is awaited")
	}
	w.noteAccepted("old")
	w.noteAccepted("")
	if w.awaitsToken("old") || !w.awaitsToken("new") || !w.awaitsToken("") {
		t.Error("only the cluster that has accepted the token can revoke it")
	}
}

func TestAcceptIsAdvisedOnlyBeforeRestore(t *testing.T) {
	for position, want := range map[Position]bool{{Cluster: "new"}: true, {Cluster: "new", Epoch: 1}: false} {
		var w restoreWindow
		w.note(position)
		if got := w.warning("dc2"); strings.Contains(got, "consul federation accept dc2") != want {
			t.Errorf("the warning at %+v is %q, want advice to accept: %t", position, got, want)
		}
	}
}
