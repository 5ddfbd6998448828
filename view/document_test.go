package view_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/view"
)

func ownerChange(op changefeed.Op, service string) changefeed.Change {
	return changefeed.Change{Op: op, Document: &changefeed.Document{Owner: &changefeed.Owner{Address: "240.0.0.1", Service: service}}}
}

func ownerSubject() view.Subject { return view.Subject{Kind: view.KindOwner, Name: "240.0.0.1"} }

func setPolicy(entries ...*configentry.Entry) changefeed.Change {
	p := &changefeed.Policy{Service: "db", Entries: entries}
	return changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Policy: p}}
}

// TestMeshSubjectsArePushed changes a document and endpoints, which one mirror gets directly and one through a relay.
func TestMeshSubjectsArePushed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		proxy := set("n", "p", "p", "")
		proxy.Instance.Service.Proxy = catalog.Proxy{DestinationServiceName: "DB"}
		mesh := changefeed.Change{Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "db", Virtual: "240.0.0.1"}}
		s.apply(1, ownerChange(changefeed.DocumentSet, "db"), setPolicy(), mesh, proxy)
		direct, relayed := newMirror(t, newNetwork(s)), newMirror(t, newRelays(t, 1, newNetwork(s)), remote)
		expect := func(when, wantOwner string, wantMesh bool, wantInstances int) {
			t.Helper()
			synctest.Wait()
			for _, m := range []*view.Mirror{direct, relayed} {
				owner, instances := "", 0
				doc, _, err := m.Document(t.Context(), "", ownerSubject())
				if doc != nil {
					owner = doc.Owner.Service
				}
				svc, _, svcErr := m.Endpoints(t.Context(), "", "Db")
				if svc != nil {
					instances = len(svc.Instances)
				}
				if err = errors.Join(err, svcErr); err != nil || owner != wantOwner || (svc.Mesh() != nil) != wantMesh || instances != wantInstances {
					t.Errorf("%s: owner %q, endpoints %+v, %v", when, owner, svc, err)
				}
			}
		}
		expect("at first", "db", true, 1)
		if doc, _, err := direct.Document(t.Context(), "", view.PolicySubject("DB")); doc == nil {
			t.Errorf("the policy is missing: %v", err)
		}
		if doc, _, err := relayed.Document(t.Context(), "", view.PolicySubject("db")); doc != nil || !errors.Is(err, fault.Denied) {
			t.Errorf("a relay must refuse a policy: %+v, %v", doc, err)
		}
		s.apply(2, ownerChange(changefeed.DocumentSet, "web"), changefeed.Change{Op: changefeed.MeshGone, Mesh: mesh.Mesh})
		expect("after a change", "web", false, 1)
		s.apply(3, ownerChange(changefeed.DocumentGone, ""), mesh)
		expect("after a deletion", "", true, 1)
		s.restore(2, ownerChange(changefeed.DocumentSet, "db"))
		expect("after a restore", "db", false, 0)
		s.restore(1, mesh)
		expect("after another restore", "", true, 0)
	})
}

// TestHiddenDocumentIsSilent checks that a subscriber does not learn when a document that it may not read changes.
func TestHiddenDocumentIsSilent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := filteredFeed(&rights{names: map[string]string{"": "web"}})
		defer f.Close()
		s, err := f.Session(t.Context())
		if err == nil {
			err = s.Send(view.Ask{Subject: ownerSubject()})
		}
		if err != nil {
			t.Fatal(err)
		}
		collect(t, s)
		for i, step := range []struct {
			owner           string
			events, changes int
		}{{"db", 0, 0}, {"web", 1, 1}, {"db", 1, 0}, {"other", 0, 0}} {
			f.Apply(changefeed.Batch{Index: uint64(10 + i), Changes: []changefeed.Change{ownerChange(changefeed.DocumentSet, step.owner)}})
			if got := collect(t, s); len(got) != step.events || (len(got) > 0 && len(got[0].Changes) != step.changes) {
				t.Errorf("step %d: %+v", i, got)
			}
		}
	})
}

// TestMalformedDocuments checks that a proxy never gets a pointer that it cannot follow.
func TestMalformedDocuments(t *testing.T) {
	noSource := &configentry.Entry{Kind: configentry.KindServiceIntentions, Body: configentry.Body{
		ServiceIntentions: &configentry.ServiceIntentions{Sources: []*configentry.Source{nil}},
	}}
	twoKinds := setPolicy()
	twoKinds.Document.Owner = &changefeed.Owner{Address: "240.0.0.1"}
	sound := func(c changefeed.Change) bool {
		return (&view.Record{Datacenter: "dc1", Subject: view.PolicySubject("db"), Changes: []changefeed.Change{c}}).Valid()
	}
	for what, c := range map[string]changefeed.Change{
		"no document":             {Op: changefeed.DocumentSet},
		"an empty document":       {Op: changefeed.DocumentSet, Document: new(changefeed.Document)},
		"two kinds":               twoKinds,
		"another kind":            ownerChange(changefeed.DocumentSet, "db"),
		"a nil entry":             setPolicy(nil),
		"an entry without a body": setPolicy(&configentry.Entry{Kind: configentry.KindMesh}),
		"a nil source":            setPolicy(noSource),
	} {
		if sound(c) {
			t.Error("accepted:", what)
		}
	}
	if !sound(setPolicy()) {
		t.Error("an empty policy is refused")
	}
}
