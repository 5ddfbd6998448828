package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/test/harness"
)

// fedRules holds the rules that a reader of the feed has, by "dns/NAME" and "mesh/NAME".
type fedRules map[string]*catalog.Resolver

func (r fedRules) take(changes []changefeed.Change) fedRules {
	for _, c := range changes {
		switch c.Op {
		case changefeed.ResolverSet:
			r["dns/"+catalog.Fold(c.Resolver.Service)] = c.Resolver
		case changefeed.ResolverGone:
			delete(r, "dns/"+catalog.Fold(c.Resolver.Service))
		case changefeed.MeshSet:
			r["mesh/"+c.Mesh.Service] = c.Mesh.Resolver
		case changefeed.MeshGone:
			delete(r, "mesh/"+c.Mesh.Service)
		}
	}
	return r
}

// rules returns the rules that the feed has sent, and checks that the whole state has the same.
func (f *fixture) rules() fedRules {
	f.t.Helper()
	fed := fedRules{}
	for _, b := range f.batches {
		fed.take(b.Changes)
	}
	if whole := (fedRules{}).take(f.AllChanges()); !reflect.DeepEqual(fed, whole) {
		f.t.Fatalf("at index %d the feed has sent %+v, and the state has %+v", f.next, fed, whole)
	}
	return fed
}

func (f *fixture) putPolicy(t *testing.T, name, fields string) {
	t.Helper()
	if _, err := f.putConfig(configEntry(t, `{"Kind":"traffic-policy","Name":"`+name+`",`+fields+`}`), nil, false); err != nil {
		t.Fatal(err)
	}
}

func TestDefaultPolicyCreatesNoNames(t *testing.T) {
	f := newFixture(t)
	expect := func(when string, want fedRules) {
		t.Helper()
		if got := f.rules(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s, want %s", when, asJSON(t, got), asJSON(t, want))
		}
	}
	f.register(reg("n1", "web"))
	f.register(reg("n1", "consul"))
	if got := f.batches[0].Changes; len(got) != 2 {
		t.Errorf("a new name without any policy is fed as %d changes, want its node and its instance", len(got))
	}
	defaults := &catalog.Policy{Failover: []string{"dc2"}, DefaultFailover: true}
	f.putPolicy(t, "*", `"Failover":["dc2"]`)
	expect("with defaults", fedRules{"dns/web": {Service: "web", Policy: defaults}})
	f.register(reg("n1", "db"))
	f.deregister("n1", "web", "")
	expect("after a name came and one went", fedRules{"dns/db": {Service: "db", Policy: defaults}})
	f.putPolicy(t, "db", `"Failover":[]`)
	expect("turned off", fedRules{})
	f.putPolicy(t, "Api", `"Sticky":true`)
	own := &catalog.Policy{Sticky: true, Failover: []string{"dc2"}, DefaultFailover: true, Own: true}
	expect("a policy without instances", fedRules{"dns/api": {Service: "Api", Policy: own}})
}

func TestPolicyEntersTheMesh(t *testing.T) {
	f := newFixture(t)
	f.putPolicy(t, "early", `"Failover":["dc2"]`)
	f.putPolicy(t, "*", `"Failover":["dc3"]`)
	if _, err := f.do(func(tx *Txn) error { tx.EnableVirtual(); return nil }); err != nil {
		t.Fatal(err)
	}
	f.putPolicy(t, "late", `"Split":[{"Weight":1,"Service":"web"}]`)
	if got := f.rules(); got["mesh/early"] == nil || got["mesh/late"] == nil || len(got) != 4 {
		t.Errorf("with Failover and Split: %s", asJSON(t, got))
	}
	f.putPolicy(t, "late", `"Weighted":true`)
	if _, there := f.rules()["mesh/late"]; there {
		t.Error("a policy that leads nowhere keeps its virtual address")
	}
}

func TestDrainsTravelWithNames(t *testing.T) {
	f := newFixture(t)
	change := func(do func(*Txn) error, want fedRules) {
		t.Helper()
		if _, err := f.do(do); err != nil {
			t.Fatal(err)
		}
		if got := f.rules(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s, want %s", asJSON(t, got), asJSON(t, want))
		}
	}
	with := func(service string, drains ...*catalog.Drain) *catalog.Resolver {
		return &catalog.Resolver{Service: service, Drains: drains}
	}
	zone, ofDB := &catalog.Drain{ID: "1", Zone: "b"}, &catalog.Drain{ID: "2", Service: "DB"}
	web := reg("n1", "web")
	web.Service.Connect.Native, web.Service.Locality = true, &catalog.Locality{Zone: "b"}
	f.register(web)
	change(func(tx *Txn) error { tx.EnableVirtual(); return tx.StartDrain(ofDB, true) }, fedRules{"mesh/web": nil})
	change(func(tx *Txn) error { return tx.StartDrain(zone, true) }, fedRules{"dns/web": with("web", zone), "mesh/web": with("web", zone)})
	change(func(tx *Txn) error { return tx.EnsureRegistration(reg("n1", "db")) },
		fedRules{"dns/web": with("web", zone), "mesh/web": with("web", zone), "dns/db": with("db", ofDB)})
	moved := reg("n1", "db")
	moved.Node.Locality = web.Service.Locality
	change(func(tx *Txn) error { return tx.EnsureRegistration(moved) },
		fedRules{"dns/web": with("web", zone), "mesh/web": with("web", zone), "dns/db": with("db", zone, ofDB)})
	change(func(tx *Txn) error { tx.EndDrain(zone.ID); return nil }, fedRules{"mesh/web": nil, "dns/db": with("db", ofDB)})
}

func TestDrainFeedsOnlyItsServices(t *testing.T) {
	f := newFixture(t)
	for n, service := range []string{"web", "db", "cache"} {
		in := reg("n"+strings.Repeat("1", n+1), service) // each node's name is a prefix of the next one
		in.Node.Meta, in.Node.Locality = map[string]string{"rack": service}, &catalog.Locality{Zone: service}
		in.Service.Connect.Native = true
		f.register(in)
	}
	f.putPolicy(t, "*", `"Weighted":true`)
	fed := func(change func(*Txn) error) []string {
		t.Helper()
		f.batches = nil
		if _, err := f.do(change); err != nil || len(f.batches) != 1 {
			t.Fatalf("the change gave %d batches and the error %v, want one batch", len(f.batches), err)
		}
		return slices.Sorted(maps.Keys(fedRules{}.take(f.batches[0].Changes)))
	}
	fed(func(tx *Txn) error { tx.EnableVirtual(); return nil })
	for _, order := range []catalog.DrainOrder{
		{Node: "N11"}, {Zone: "db"}, {NodeMeta: map[string]string{"rack": "db"}}, {WholeDatacenter: true, Service: "db"},
	} {
		d, want := order.At(time.Time{}), []string{"dns/db", "mesh/db"}
		d.ID = "1"
		started := fed(func(tx *Txn) error { return tx.StartDrain(d, true) })
		ended := fed(func(tx *Txn) error { tx.EndDrain(d.ID); return nil })
		if !slices.Equal(started, want) || !slices.Equal(ended, want) {
			t.Errorf("the drain of %s feeds %q at its start and %q at its end, want %q", d.Selection(), started, ended, want)
		}
	}
}

// TestRulesFeedAgrees compares the feed with the whole state after random transactions of several log entries.
func TestRulesFeedAgrees(t *testing.T) {
	for seed := range uint64(harness.Size(20, 200)) {
		r, f := rand.New(rand.NewPCG(seed, 1)), newFixture(t)
		for range 80 {
			_, err := f.do(func(tx *Txn) error {
				for range 1 + r.IntN(4) {
					if err := randomRuleStep(t, r, tx); err != nil {
						return err
					}
					f.next++
					tx.Next(f.next)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			f.rules()
		}
	}
}

func randomRuleStep(t *testing.T, r *rand.Rand, tx *Txn) (err error) {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	service, named := pick("web", "Web", "db", "consul"), pick("web", "WEB", "db", "consul", "other", "*", "*")
	node, id := pick("n1", "n2"), pick("a", "b")
	put := func(kind, fields string) error {
		_, err := ConfigWriter{tx}.Put(configEntry(t, fmt.Sprintf(`{"Kind":%q,"Name":%q,%s}`, kind, named, fields)), nil, true)
		return err
	}
	switch r.IntN(15) {
	case 12, 13, 14:
		if id := pick("a", "b", "c"); tx.EndDrain(id) == nil {
			order := catalog.DrainOrder{Service: pick("", "", "", "WEB", "other")}
			switch r.IntN(5) {
			case 0:
				order.Zone = "b"
			case 1:
				order.Node = pick("n1", "N2", "n")
			case 2:
				order.Zone, order.NodeMeta = pick("", "b"), map[string]string{"rack": "1"}
			case 3:
				order.Node = node
			}
			d := order.At(time.Unix(r.Int64N(3), 0))
			d.ID = id
			err = tx.StartDrain(d, true)
		}
	case 0, 1, 2:
		in := reg(node, service)
		in.Service.ID, in.Service.Connect.Native = id, r.IntN(3) == 0
		in.Node.Locality, in.Service.Locality = &catalog.Locality{Zone: pick("a", "b")}, &catalog.Locality{Zone: pick("", "", "a", "b")}
		in.Node.Meta = map[string]string{"rack": pick("1", "2"), pick("consul:node", "other"): "n1"}
		if r.IntN(4) == 0 {
			in.Service.Name, in.Service.Kind, in.Service.Connect.Native = "proxy", "connect-proxy", false
			in.Service.Proxy.DestinationServiceName = service
		}
		err = tx.EnsureRegistration(in)
	case 3, 4:
		tx.DeleteService(node, id)
	case 5:
		tx.DeleteNode(node)
	case 6, 7:
		fields := pick(`"Weighted":true`, `"Weighted":false`, `"Failover":["dc2"]`, `"Failover":[]`)
		if named == catalog.AllServices {
			fields += pick("", `,"Everywhere":true`)
		}
		err = put(configentry.KindTrafficPolicy, fields)
	case 8:
		err = put(configentry.KindServiceResolver, pick(`"ConnectTimeout":"1s"`, `"Redirect":{"Datacenter":"dc2"}`,
			`"Redirect":{"Datacenter":"dc2"},"Meta":{"affects-dns":"false"}`))
	case 9, 10:
		_, err = ConfigWriter{tx}.Delete(pick(configentry.KindTrafficPolicy, configentry.KindServiceResolver), named, nil, true)
	default:
		tx.EnableVirtual()
	}
	return err
}
