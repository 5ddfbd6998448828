package federation

import (
	"slices"
	"testing"
)

// TestFailedServers checks that a server of another datacenter which gossip reports as
// failed is tried last, until a probe succeeds.
func TestFailedServers(t *testing.T) {
	s := newServerSet(true)
	list := func(failed bool) []Server {
		return []Server{{ID: "a", Addr: "a:1", Failed: failed}, {ID: "b", Addr: "b:1"}}
	}
	check := func(what string, want ...string) {
		t.Helper()
		_, ill := s.split()
		var got []string
		for _, sv := range ill {
			got = append(got, sv.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: ill are %v, not %v", what, got, want)
		}
	}
	s.set(list(false))
	check("all live")
	s.set(list(true))
	check("one failed", "a")
	s.answered("a")
	s.set(list(true))
	check("it answers, whatever the pool believes")
	s.set(list(false))
	s.set(list(true))
	check("it failed again", "a")
	s = newServerSet(true)
	s.set(list(true))
	check("failed when it was first heard of", "a")
}

// TestSilentServerStaysBehind checks that an error of the only reachable server does not put a silent one first, however
// long ago that one was tried.
func TestSilentServerStaysBehind(t *testing.T) {
	s := newServerSet(false)
	s.set([]Server{{ID: "cut off"}, {ID: "reachable"}})
	s.demote("cut off", true)
	s.failed["cut off"] = s.failed["cut off"].Add(-2 * coolDown)
	s.demote("reachable", false)
	if first := s.candidates()[0].ID; first != "reachable" {
		t.Errorf("the server %q comes first", first)
	}
	s.answered("cut off")
	if first := s.candidates()[0].ID; first != "cut off" {
		t.Errorf("after an answer of the other server, the server %q comes first", first)
	}
}
