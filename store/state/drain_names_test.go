package state

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"consul.internal/model/catalog"
)

func TestDrainKeepsNames(t *testing.T) {
	f := newFixture(t)
	step := func(what, want string, do func(*Txn) error) {
		t.Helper()
		if _, err := f.do(do); err != nil {
			t.Fatal(err)
		}
		var names []string
		rules := f.rules()
		for _, name := range slices.Sorted(maps.Keys(rules)) {
			if r := rules[name]; r != nil && r.Kept {
				name += " kept"
			}
			names = append(names, name)
		}
		if got := fmt.Sprint(names); got != want {
			t.Errorf("%s: the rules are %s, want %s", what, got, want)
		}
	}
	start := func(d catalog.Drain, keep bool) func(*Txn) error {
		return func(tx *Txn) error { return tx.StartDrain(&d, keep) }
	}
	end := func(id string) func(*Txn) error { return func(tx *Txn) error { tx.EndDrain(id); return nil } }
	stop := func(tx *Txn) error { tx.DeleteNode("n1"); tx.DeleteNode("n2"); return nil }
	rack := map[string]string{"rack": "7"}
	web := func(tx *Txn) error {
		in := reg("n1", "Web")
		in.Node.Meta, in.Service.Connect.Native = rack, true
		tx.EnableVirtual()
		return tx.EnsureRegistration(in)
	}
	const present, kept = "[dns/web mesh/web]", "[dns/web kept mesh/web kept]"
	f.putPolicy(t, "*", `"Failover":["dc2"]`)
	step("at first", present, web)
	step("beside an old server", present, start(catalog.Drain{ID: "old"}, false))
	step("stopped beside an old server", "[]", stop)

	step("back", present, web)
	step("drained", present, start(catalog.Drain{ID: "rack", NodeMeta: rack}, true))
	f.register(reg("n2", "db"))
	step("stopped", kept, stop)
	step("back under the drain", present, web)
	step("stopped again", kept, stop)
	step("beside another drain", kept, start(catalog.Drain{ID: "zone", Zone: "b"}, true))
	step("extended", kept, start(catalog.Drain{ID: "longer", NodeMeta: rack}, true))
	step("after the first drain", kept, end("rack"))
	step("after the second", "[]", end("longer"))
}
