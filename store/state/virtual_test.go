package state

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// TestVirtual applies random changes. Before EnableVirtual the state must be that of a release
// without the mesh. Afterwards each service of the mesh has an address of its own, and the feed
// agrees with the state.
func TestVirtual(t *testing.T) {
	meshData := func(into map[string]changefeed.Change, changes []changefeed.Change) map[string]changefeed.Change {
		for _, c := range changes {
			var key string
			switch {
			case c.Mesh != nil:
				key = "mesh " + c.Mesh.Service
			case c.Document == nil:
				continue
			case c.Document.Policy != nil:
				key = "policy " + c.Document.Policy.Service
			default:
				key = "owner " + c.Document.Owner.Address
			}
			into[key] = c
			if c.Op == changefeed.MeshGone || c.Op == changefeed.DocumentGone {
				delete(into, key)
			}
		}
		return into
	}
	fed, random := map[string]changefeed.Change{}, rand.New(rand.NewPCG(7, 22))
	s := New(func(b changefeed.Batch) { meshData(fed, b.Changes) })
	change := func(tx *Txn) (err error) {
		n, name := fmt.Sprint("n", random.IntN(4)), []string{"a", "A", "b", "c", "d"}[random.IntN(5)]
		svc := &catalog.Service{ID: "x", Name: name, Connect: catalog.Connect{Native: random.IntN(2) == 0}}
		switch kind := []string{configentry.KindServiceResolver, configentry.KindServiceDefaults}[random.IntN(2)]; random.IntN(7) {
		case 0:
			tx.DeleteNode(n)
		case 1:
			e, _ := configentry.Decode(map[string]any{"Kind": kind, "Name": name})
			_, err = ConfigWriter{tx}.Put(e, nil, false)
		case 2, 3, 4:
			_, err = ConfigWriter{tx}.Delete(kind, name, nil, false)
		case 5:
			svc.Name, svc.Proxy.DestinationServiceName = "proxy", name
			fallthrough
		default:
			err = tx.EnsureRegistration(&catalog.Registration{Node: &catalog.Node{Name: n, Address: "192.0.2.1"}, Service: svc})
		}
		return err
	}
	for step := range uint64(1500) {
		tx := s.Begin(step + 1)
		for range 1 + random.IntN(3) {
			if err := change(tx); err != nil {
				t.Fatal(err)
			}
		}
		if step == 100 {
			tx.EnableVirtual()
		}
		tx.Commit()
		all := s.AllChanges()
		if on := step >= 100; (s.Snapshot().Level() == capability.Mesh) != on || !reflect.DeepEqual(fed, meshData(map[string]changefeed.Change{}, all)) {
			t.Fatalf("step %d: the feed differs from the state, or the snapshot has the wrong level", step)
		}
		for _, c := range all {
			if c.Instance == nil || c.Instance.Service.MeshService() == "" {
				continue
			}
			address := c.Instance.Service.TaggedAddresses[catalog.TaggedVirtual].Address
			if _, needed := s.Virtual(nil); step < 100 && address == "" && needed {
				continue
			}
			if owner := fed["owner "+address].Document; owner == nil || address > "240.0.0.5" ||
				!catalog.EqualFold(owner.Owner.Service, c.Instance.Service.MeshService()) {
				t.Fatalf("step %d: %+v has the address of %+v", step, c.Instance.Service, owner)
			}
		}
	}
}
