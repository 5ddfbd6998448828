package state

import (
	"fmt"
	"testing"

	"consul.internal/model/changefeed"
)

func TestActiveEntriesReachTheMeshOnly(t *testing.T) {
	f := newFixture(t)
	if _, err := f.do(func(tx *Txn) error { tx.EnableVirtual(); return nil }); err != nil {
		t.Fatal(err)
	}
	put := func(text string, active bool) error {
		e := configEntry(t, text)
		e.Active = active
		_, err := f.putConfig(e, nil, false)
		return err
	}
	expect := func(when string, err error, want string) {
		t.Helper()
		got := "not in the mesh"
		for _, b := range f.batches {
			for _, c := range b.Changes {
				switch c.Op {
				case changefeed.MeshSet:
					got = fmt.Sprint(c.Mesh.Routing)
				case changefeed.MeshGone:
					got = "not in the mesh"
				}
			}
		}
		if _, inDNS := f.rules()["dns/web"]; err != nil || got != want || inDNS {
			t.Errorf("%s: %s, want %s; in DNS: %t; %v", when, got, want, inDNS, err)
		}
	}
	const (
		splitter = `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"next"}]}`
		nearby   = `{"Kind":"proxy-defaults","Name":"global","PrioritizeByLocality":{"Mode":"failover"}}`
		split    = "&{[{10000 {next  }}] false round robin}"
	)
	if put(splitter, false) == nil {
		t.Error("a command of release 0.2.0 stores a splitter for TCP, which that release has refused")
	}
	expect("a splitter", put(splitter, true), split)
	expect("waiting defaults", put(nearby, false), split)
	expect("active defaults", put(nearby, true), "&{[{10000 {next  }}] true round robin}")
	_, err := f.deleteConfig("proxy-defaults", "global", nil)
	expect("without defaults", err, split)
	_, err = f.deleteConfig("service-splitter", "web", nil)
	expect("without the splitter", err, "not in the mesh")
}
