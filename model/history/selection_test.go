package history_test

import (
	"testing"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/test/zones"
)

func zoneWith(t *testing.T, lines ...string) *dnszone.Zone {
	e, _ := dnszone.Create("z.example")
	z, err := zones.Try(t, nil, e, lines...)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func change(by history.Author, ms int64, before, after []*dnszone.Set) *history.Revision {
	return &history.Revision{
		Kind: history.Record, Name: "z.example", Stamp: history.Stamp{Time: ms, Author: by},
		Before: history.Version{Sets: before}, After: history.Version{Sets: after},
	}
}

func TestNetKnowsWhatWasDropped(t *testing.T) {
	key, token := history.Author{Via: history.ViaUpdate, Name: "dhcp"}, history.Author{Via: history.ViaToken, Accessor: "a"}
	z, sets := zoneWith(t), []*dnszone.Set{new(zones.Change(t, "set a.z.example A 10.0.0.1").Set)}
	var live, loaded history.Journal
	for ms := range int64(5001) { // drops the first 501
		live.Add(change(key, ms+1, sets, nil))
	}
	for _, r := range live.All() {
		loaded.Load(r)
	}
	loaded.Loaded()
	for name, j := range map[string]*history.Journal{"live": &live, "loaded": &loaded} {
		for _, c := range []struct {
			by    history.Author
			since int64
			lost  bool
		}{{key, 501, true}, {history.Author{}, 501, true}, {key, 503, false}, {token, 1, false}} {
			net := j.Net(z, history.Selection{Author: c.by, Since: time.UnixMilli(c.since)}, time.UnixMilli(6000))
			if net.LostUntil.IsZero() == c.lost {
				t.Errorf("%s journal, %+v: got LostUntil %v", name, c, net.LostUntil)
			}
		}
	}
}

func TestNetNoticesChangesThatTheHistoryLacks(t *testing.T) {
	address := func(a string) []*dnszone.Set { return zoneWith(t, "set a.z.example A "+a).At("a.z.example.") }
	for name, r := range map[string]*history.Revision{
		"in between": change(history.Author{}, 2, address("10.0.0.3"), address("10.0.0.4")),
		"afterwards": change(history.Author{}, 2, address("10.0.0.2"), address("10.0.0.3")),
	} {
		var j history.Journal
		j.Add(change(history.Author{}, 1, address("10.0.0.1"), address("10.0.0.2")))
		j.Add(r)
		net := j.Net(zoneWith(t, "set a.z.example A 10.0.0.4"), history.Selection{Since: time.UnixMilli(1)}, time.UnixMilli(3))
		if len(net.Sets) != 1 || !net.Sets[0].Overwritten {
			t.Errorf("%s: got %+v, want one overwritten set", name, net)
		}
	}
}
