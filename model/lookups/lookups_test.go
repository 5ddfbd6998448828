package lookups

import (
	"hash/fnv"
	"net/netip"
	"slices"
	"testing"
)

func TestKeyIsFNV(t *testing.T) {
	h := fnv.New64a()
	_, _ = h.Write([]byte("\x01fra/db"))
	if got := NameOf(Service, "FRA", "Db").Key(); got != Key(h.Sum64()) {
		t.Errorf("Key() = %x, want %x", got, h.Sum64())
	}
}

func TestAgentCannotFalsifyOthers(t *testing.T) {
	var tally Tally
	forged := Row{Key: 1, Sources: slices.Repeat([]netip.Addr{netip.MustParseAddr("fe80::1%\x1b[2J")}, 100)}
	tally.Add("stolen", false, &Answer{Last: map[Key]Age{1: 9999}, Rows: slices.Repeat([]Row{forged}, 2*MaxRows), Transfers: true})
	tally.Add("honest", false, &Answer{Last: map[Key]Age{1: 5}, Rows: []Row{{Key: 1, Age: 5}}})
	if len(tally.Rows["honest"]) != 1 || tally.Last[1] != 5 || tally.Transfers || !tally.Cut {
		t.Errorf("got the rows %v and the age %d, want the honest ones, no transfers and a cut", tally.Rows["honest"], tally.Last[1])
	}
	if got := tally.Rows["stolen"][0].Sources; len(got) != MaxSources || got[0].Zone() != "" {
		t.Errorf("got the addresses %q, want %d without a zone", got, MaxSources)
	}
}

func TestDatacenterSpeaksOnlyForItsOwnNames(t *testing.T) {
	g, db := NewGraph([]string{"fra", "shop"}), Name{Service, "fra", "db"}
	g.AddFrom("shop", Link{From: Name{Service, "fra", "web"}, To: db})
	g.AddFrom("shop", Link{From: Name{Record, "", "db.example."}, To: db})
	if got, want := g.Reach([]Name{db}).Names, []Name{db, db.In(Any), {Record, "shop", "db.example."}}; !slices.Equal(got, want) {
		t.Errorf("Reach(db) = %v, want %v", got, want)
	}
}
