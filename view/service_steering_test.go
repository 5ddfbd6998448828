package view_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func steeredRules() *catalog.Resolver {
	return &catalog.Resolver{
		Service: "web",
		Policy:  &catalog.Policy{Own: true, Warmup: time.Second, Split: []catalog.Leg{{Weight: 0.5, To: catalog.Target{Datacenter: "dc2"}}}},
		Drains:  []*catalog.Drain{{ID: "d", Zone: "b", Since: time.Unix(10, 0), Until: time.Unix(20, 0)}},
	}
}

// The legacy form is also that of the file of saved names.
func TestSteeringSurvivesLegacyForm(t *testing.T) {
	stamped := set("a", "w", "web", "")
	stamped.Instance.HealthySince = 7
	for subject, c := range map[view.Subject]changefeed.Change{
		svc("web"): {Op: changefeed.ResolverSet, Resolver: steeredRules()},
		view.EndpointsSubject("web"): {Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "web", Resolver: steeredRules(),
			Routing: &catalog.Routing{Split: []catalog.Leg{{Weight: 1}}, Nearby: true, Balance: catalog.SourceHash}}},
	} {
		old, sent := view.ToStored(subject, []changefeed.Change{c, stamped})
		var received []view.StoredChange
		data, err := cbor.Marshal(sent)
		if err = errors.Join(err, cbor.Unmarshal(data, &received)); err != nil {
			t.Fatal(err)
		}
		_, got := view.FromStored(old, received)
		if !reflect.DeepEqual(got[0], c) || got[1].Instance.HealthySince != 7 {
			t.Errorf("%s: %+v with the stamp %d", subject, got[0], got[1].Instance.HealthySince)
		}
	}
}

// An agent that ran release 0.2.0 has saved a current position, but neither the policy nor the drains.
func TestResumingSubscriberGetsSteering(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(1, set("a", "w", "web", ""), set("b", "w", "web", ""), set("c", "w", "web", ""))
		s.apply(2, changefeed.Change{Op: changefeed.ResolverSet, Resolver: steeredRules()})
		s.apply(3, set("b", "w", "web", "192.0.2.1"))
		for from, changes := range map[uint64]int{2: 2, 3: 1} {
			ses, err := s.feed.Session(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer ses.Close()
			if err := ses.Send(view.Ask{Subject: svc("web"), From: view.Position{Cluster: "c1", Epoch: 1, Index: from}}); err != nil {
				t.Fatal(err)
			}
			var got []view.Event
			for len(got) == 0 {
				got = collect(t, ses)
			}
			if e := got[0]; e.Reset || len(e.Changes) != changes || !reflect.DeepEqual(e.Changes[changes-1].Resolver, steeredRules()) {
				t.Errorf("from index %d: %+v", from, e)
			}
		}
	})
}
