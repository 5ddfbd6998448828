package view_test

import (
	"context"
	"testing"
	"testing/synctest"

	"consul.internal/view"
)

// TestBelow checks that servers and clients know all parents of node names, also after
// changes, and never report them as missing.
func TestBelow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(1, setNode("first", "10.0.0.1"))
		client := newMirror(t, newNetwork(s))
		local := view.NewLocal("dc1", s.dir)
		synctest.Wait()
		check := func(when string, want map[string]bool) {
			t.Helper()
			synctest.Wait()
			for name, below := range want {
				for who, v := range map[string]interface {
					view.Cacheable
					Below(context.Context, string, string) bool
				}{"server": local, "client": client} {
					if got := v.Below(t.Context(), "", name); got != below {
						t.Errorf("%s, %s: below %q: %v", when, who, name, got)
					}
					if v.Lacks("", view.KindNode, []byte(name)) == below {
						t.Errorf("%s, %s: lacks %q: %v", when, who, name, !below)
					}
				}
			}
		}
		check("no dots", map[string]bool{"rack7": false})
		s.apply(2, setNode("a.Rack7.room", "10.0.0.2"), setNode("b.rack7.room", "10.0.0.3"))
		check("two nodes", map[string]bool{"rack7.room": true, "room": true, "rack7": false, "rack8.room": false})
		s.apply(3, goneNode("a.rack7.room"), setNode("c.rack8.room", "10.0.0.4"))
		check("one goes, one comes", map[string]bool{"rack7.room": true, "room": true, "rack8.room": true})
		s.apply(4, goneNode("b.rack7.room"))
		check("another goes", map[string]bool{"rack7.room": false, "room": true})
		s.restore(2, setNode("x.y", "10.0.0.5"))
		check("an older state", map[string]bool{"rack8.room": false, "room": false, "y": true})
	})
}
