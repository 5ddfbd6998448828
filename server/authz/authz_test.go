package authz

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/kv"
	"consul.internal/store"
	"consul.internal/store/state"
	"consul.internal/test/stubs"
	"consul.internal/view"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

const (
	writeWeb = `service "web" { policy = "write" } `
	writeDB  = `service "db" { policy = "write" } `
	writeN1  = `node "n1" { policy = "write" } `
	writeN2  = `node "n2" { policy = "write" } `
	nodeID   = "aaaaaaaa-1111-1111-1111-111111111111"
)

// filterOf returns the Filter of a token with these rules, under the default policy "deny".
func filterOf(t *testing.T, text string) *Filter {
	t.Helper()
	rules, err := acl.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return &Filter{Principal: &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{}), Accessor: "accessor"}}
}

func n1() *catalog.Node { return &catalog.Node{ID: nodeID, Name: "n1", Address: "10.0.0.1"} }

// changesOf returns an authorizer for a catalog in which the node n1 has the service db, with the ID db1 and the check c1.
func changesOf(t *testing.T, rules string) ChangeAuthorizer {
	t.Helper()
	s := state.New(func(changefeed.Batch) {})
	tx := s.Begin(1)
	err := tx.EnsureRegistration(&catalog.Registration{
		Node: n1(), Service: &catalog.Service{ID: "db1", Name: "db"},
		Checks: []*catalog.Check{{CheckID: "c1", ServiceID: "db1", Status: catalog.Passing}},
	})
	if err != nil {
		t.Fatal(err)
	}
	tx.Commit()
	return ChangeAuthorizer{Filter: filterOf(t, rules), State: s}
}

// TestRegister checks that a registration needs each of the listed rules, and no other.
func TestRegister(t *testing.T) {
	web := &catalog.Service{Name: "web"}
	proxy := &catalog.Service{Name: "web"}
	proxy.Proxy.DestinationServiceName = "db"
	moved := &catalog.Node{Name: "n1", Address: "10.0.0.2"}
	for name, tt := range map[string]struct {
		reg   catalog.Registration
		needs []string
	}{
		"a service on an unchanged node": {catalog.Registration{Node: n1(), Service: web}, []string{writeWeb}},
		"a changed node":                 {catalog.Registration{Node: moved, Service: web}, []string{writeWeb, writeN1}},
		"a skipped change of the node":   {catalog.Registration{Node: moved, SkipNodeUpdate: true, Service: web}, []string{writeWeb}},
		"the ID of another node":         {catalog.Registration{Node: &catalog.Node{ID: nodeID, Name: "n2"}}, []string{writeN1, writeN2}},
		"the ID of another service": {
			catalog.Registration{Node: n1(), Service: &catalog.Service{ID: "db1", Name: "web"}}, []string{writeWeb, writeDB},
		},
		"a proxy for another service": {catalog.Registration{Node: n1(), Service: proxy}, []string{writeWeb, writeDB}},
		"a check of the node":         {catalog.Registration{Node: n1(), Checks: []*catalog.Check{{CheckID: "c2"}}}, []string{writeN1}},
		"the ID of another service's check": {
			catalog.Registration{Node: n1(), Service: web, Checks: []*catalog.Check{{CheckID: "c1", ServiceID: "web"}}},
			[]string{writeWeb, writeDB},
		},
	} {
		if err := changesOf(t, strings.Join(tt.needs, "\n")).Register(&tt.reg); err != nil {
			t.Errorf("%s: Register with all needed rights failed: %v", name, err)
		}
		for i, missing := range tt.needs {
			rest := slices.Delete(slices.Clone(tt.needs), i, i+1)
			if err := changesOf(t, strings.Join(rest, "\n")).Register(&tt.reg); fault.Of(err) != fault.Denied {
				t.Errorf("%s, without %s: %v", name, missing, err)
			}
		}
	}
}

func TestDeregister(t *testing.T) {
	for _, tt := range []struct {
		rules   string
		what    catalog.Deregistration
		allowed bool
	}{
		{writeDB, catalog.Deregistration{Node: "n1", ServiceID: "db1"}, true},
		{writeDB, catalog.Deregistration{Node: "n1", CheckID: "c1"}, true},
		{writeN1, catalog.Deregistration{Node: "n1", ServiceID: "db1"}, true},
		{writeDB, catalog.Deregistration{Node: "n1"}, false},
		{writeWeb, catalog.Deregistration{Node: "n1", ServiceID: "db1"}, false},
		{writeN2, catalog.Deregistration{Node: "n1"}, false},
	} {
		if err := changesOf(t, tt.rules).Deregister(&tt.what); (err == nil) != tt.allowed {
			t.Errorf("%+v with %s: %v", tt.what, tt.rules, err)
		}
	}
}

// TestOps checks that a transaction drops denied reads, unless nothing else remains, and fails for denied writes.
func TestOps(t *testing.T) {
	op := func(verb kv.Verb, key string) kv.Op {
		o := &kv.KeyOp{Verb: verb}
		o.Key = key
		return kv.Op{KV: o}
	}
	v := changesOf(t, `key_prefix "a/" { policy = "write" }`+"\n"+`key "a/kept" { policy = "read" }`)
	permitted, failed := v.Ops([]kv.Op{op(kv.Set, "a/1"), op(kv.Get, "b")})
	if len(failed) != 0 || permitted[0].KV == nil || permitted[1].KV != nil || !v.Removed {
		t.Errorf("a denied read beside a write: %+v, %v", permitted, failed)
	}
	for _, ops := range [][]kv.Op{
		{op(kv.Get, "b")}, {op(kv.Get, "a/1"), op(kv.Set, "b")}, {op(kv.Get, "a/1"), op(kv.DeleteTree, "a/")},
	} {
		if _, failed := v.Ops(ops); len(failed) != 1 || failed[0].OpIndex != len(ops)-1 {
			t.Errorf("Ops ending in %+v refused %v, want only the last operation refused", ops[len(ops)-1].KV, failed)
		}
	}
}

func TestReadable(t *testing.T) {
	instance := func(node, service string) *catalog.Instance {
		return &catalog.Instance{Node: &catalog.Node{Name: node}, Service: &catalog.Service{Name: service}}
	}
	all := []*catalog.Instance{instance("n1", "db"), instance("n2", "web"), instance("n1", "web")}
	before := slices.Clone(all)
	v := filterOf(t, writeWeb+"\n"+writeN1)
	if got := Readable(v, all[2:], v.Instance); len(got) != 1 || v.Removed {
		t.Errorf("of one readable instance %d remain; Removed is %t", len(got), v.Removed)
	}
	if got := Readable(v, all, v.Instance); !slices.Equal(got, before[2:]) || !v.Removed {
		t.Errorf("of three instances %d remain; Removed is %t", len(got), v.Removed)
	}
	if !slices.Equal(all, before) {
		t.Error("Readable has changed its input, which the state shares")
	}
}

// emptyStore returns a store that is not open.
func emptyStore(t *testing.T) *store.Store {
	cfg := store.DefaultConfig()
	cfg.NodeID = nodeID
	_, wire := raft.NewInmemTransport("")
	st, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: zap.NewNop(), Transport: wire}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	return st
}

// TestFilterOf checks the filter for saved rights: it follows the default policy, and ends with the token.
func TestFilterOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Enabled: true, Datacenter: "dc1"}, emptyStore(t), nil)
		ends := time.Now().Add(time.Hour)
		token := &acl.Resolution{Ends: &ends, Policies: []*acl.Policy{{ID: "p", Rules: writeWeb}}}
		f, err := r.FilterOf(token)
		if err != nil || !f.Service("web") || f.Service("db") || f.Node("n1") {
			t.Fatalf("under deny: %+v, %v", f, err)
		}
		changed := r.DefaultChanged()
		r.SetDefault(true)
		<-changed
		if all, err := r.FilterOf(token); err != nil || all.Service != nil || all.Node != nil || all.Rules == f.Rules {
			t.Errorf("under allow: %+v, %v", all, err)
		}
		time.Sleep(time.Hour)
		if _, err := r.FilterOf(token); !errors.Is(err, view.ErrNoToken) {
			t.Errorf("after the token's end: %v", err)
		}
	})
}
