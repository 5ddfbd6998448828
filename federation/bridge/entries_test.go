package bridge

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/state"
)

type memory struct{ *state.State }

func (m memory) Nodes() []*catalog.Inventory {
	_, all := m.Inventory(nil).Nodes("")
	return all
}

func (m memory) Transact(_ context.Context, ops []kv.Op) error {
	tx := m.Begin(m.Index() + 1)
	if _, err := (state.Operations{Txn: tx}).Apply(ops); err != nil {
		tx.Abort()
		return err
	}
	tx.Commit()
	return nil
}

// FuzzImport checks that any two answers of a source are imported, after which nothing is written,
// and that the datacenter's own node stays as it is.
func FuzzImport(f *testing.F) {
	answers := []string{
		`[]`, `[null,{},1,{"Node":{},"Service":{"Service":"web"},"Checks":[null]}]`,
		`[{"Node":{"Node":"a","Address":"x","ID":"no"},"Service":{"Service":"web"},"Checks":[{"CheckID":"serfHealth"},{"CheckID":"c","ServiceID":"WEB"}]}]`,
		`[{"Node":{"Node":"A","Address":"y"},"Service":{"ID":"w","Service":"Web"},"Checks":[{"CheckID":"C"},{"CheckID":"d","ServiceID":"none"}]}]`,
		`[{"Node":{"Node":"own","Address":"x"},"Service":{"Service":"web"}},{"Node":{"Node":"b","Address":"x"},"Service":{"Service":"web","Port":70000}}]`,
	}
	for _, a := range answers {
		for _, b := range answers {
			f.Add(a, b)
		}
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		m, b := memory{state.New(nil)}, &Bridge{}
		if err := m.Transact(t.Context(), []kv.Op{{Node: &kv.NodeOp{Verb: kv.Set, Node: catalog.Node{Name: "own", Address: "10.0.0.1"}}}}); err != nil {
			t.Fatal(err)
		}
		for _, answer := range []string{first, second} {
			var list []json.RawMessage
			_ = json.Unmarshal([]byte(answer), &list)
			instances, _ := decodeInstances(list, "web")
			for pass := 0; ; pass++ {
				have, before := index(m.Nodes()), m.Index()
				complete, err := reconcile(t.Context(), m, have, b.wanted(snapshot{services: []serviceState{{instances: instances}}}, have))
				if err != nil || pass > 2+len(instances) {
					t.Fatalf("pass %d: %v", pass, err)
				}
				if complete && m.Index() == before {
					break
				}
			}
		}
		if _, err := Remove(t.Context(), m); err != nil || len(m.Nodes()) != 1 || m.Nodes()[0].ModifyIndex != 1 {
			t.Errorf("after Remove, nodes = %v, %v; want one unchanged node", m.Nodes(), err)
		}
	})
}

func TestLongNodeNames(t *testing.T) {
	long := strings.Repeat("n", 62)
	a, b := withSuffix(long+"a", oldSuffix), withSuffix(long+"b", oldSuffix)
	if a == b || !catalog.ValidDNSLabel(a) || withSuffix(long+".lan", oldSuffix) != long+".lan-old" {
		t.Error(a, b)
	}
}

func TestVirtualAddressIsNotCopied(t *testing.T) {
	s := &catalog.Service{TaggedAddresses: map[string]catalog.ServiceAddress{catalog.TaggedVirtual: {Address: "240.0.0.1"}, "wan": {Address: "10.0.0.1"}}}
	if got := copyService(s).TaggedAddresses; len(got) != 1 || got["wan"].Address == "" || len(s.TaggedAddresses) != 2 {
		t.Errorf("copy %v, original %v", got, s.TaggedAddresses)
	}
}
