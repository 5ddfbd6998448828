package history

import "testing"

func TestJournalLimits(t *testing.T) {
	var j Journal
	text := make([]byte, 17<<20)
	j.Add(&Revision{Kind: Token})
	early := j
	for range 20 {
		j.Add(&Revision{Kind: Config, Before: Version{JSON: text[:1<<20]}})
	}
	if n := len(j.All()); n < 15 || n > 16 || j.Get(1) == nil || j.Get(2) != nil || len(early.All()) != 1 {
		t.Errorf("%d revisions are left of a token and 20 MiB of entries", n)
	}
	j.Add(&Revision{Number: 50, Kind: Config, Before: Version{JSON: text}, Stamp: Stamp{Time: 5}})
	if j.Get(50).Versioned() || j.Get(21) == nil {
		t.Error("a change that is too large has kept its versions, or has pushed others out")
	}
	j.Add(&Revision{Kind: Zone, Stamp: Stamp{Time: MaxAge.Milliseconds() + 1}})
	if all := j.All(); len(all) != 2 || all[1].Number != 51 {
		t.Errorf("%d revisions are left after 30 days", len(all))
	}
}
