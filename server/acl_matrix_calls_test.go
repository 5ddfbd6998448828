package server_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/kv"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/store"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// call performs one operation by a token. seen is whether the answer holds what the
// row speaks of.
type call = func(m *matrix, secret string) (seen bool, err error)

func n1() *catalog.Node { return &catalog.Node{ID: servertest.N1ID, Name: "n1", Address: "10.0.0.1"} }
func n9() *catalog.Node { return &catalog.Node{Name: "n9", Address: "10.0.0.9"} }

func web() *catalog.Service {
	return &catalog.Service{ID: "web1", Name: "web", Port: 80, Tags: []string{"v1"}}
}

// do0 performs an operation with all rights.
func do0[Req, Resp any](t *testing.T, m *matrix, op rpc.Method[Req, Resp], in *Req) *Resp {
	t.Helper()
	before := m.st.RaftStatus().Last
	defer func() { m.trusted += m.st.RaftStatus().Last - before }()
	return servertest.Do(t, m.TrustedCaller(), op, in)
}

// reset restores what a call may have changed.
func (m *matrix) reset(t *testing.T) {
	t.Helper()
	if m.st.State().Index() == m.clean && m.clean != 0 {
		return
	}
	do0(t, m, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n9"}})
	do0(t, m, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{Node: n1(), Service: web(), Checks: []*catalog.Check{
		{CheckID: "nc", Name: "nc", Status: catalog.Passing}, {CheckID: "sc", Name: "sc", ServiceID: "web1", Status: catalog.Passing},
	}}})
	if err := store.UpdateCoordinates(t.Context(), m.st,
		[]catalog.NodeCoordinate{{Node: "n1", Coord: &catalog.Coordinate{Vec: make([]float64, 8), Error: 1.5}}}); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"k/a", "k/b"} {
		do0(t, m, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: kv.KeyOp{Verb: kv.Set, Key: key, Value: []byte("v")}})
	}
	if _, s := m.st.State().Sessions().Get(nil, m.session); s == nil {
		m.session = do0(t, m, rpc.SessionCreate, &rpc.SessionCreateRequest{Session: kv.Session{Node: "n1"}}).ID
	}
	m.query = m.define(t, m.query, &query.Query{Name: "q", Service: query.Service{Service: "web"}})
	m.unnamed = m.define(t, m.unnamed, &query.Query{Service: query.Service{Service: "web"}})
	m.tokened = m.define(t, m.tokened, &query.Query{Service: query.Service{Service: "web"}, Token: servertest.Master})
	_, all := m.st.State().Queries().List(nil)
	for _, q := range all {
		if !slices.Contains([]string{m.query, m.unnamed, m.tokened}, q.ID) {
			do0(t, m, rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryDelete, Query: q})
		}
	}
	for _, e := range []*configentry.Entry{confEntry("service-defaults", "web"), confEntry("service-intentions", "web"),
		confEntry("terminating-gateway", "gate"), confEntry("proxy-defaults", "global"),
		confEntry("traffic-policy", "web")} {
		do0(t, m, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
	}
	m.resetZones(t)
	do0(t, m, rpc.DrainStart, drainOfZone(m, ""))
	_, drains := m.st.State().Drains(nil)
	for _, d := range drains[1:] {
		do0(t, m, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: d.ID})
	}
	m.clean = m.st.State().Index()
}

// define creates a query, or restores its definition.
func (m *matrix) define(t *testing.T, id string, q *query.Query) string {
	t.Helper()
	op := rpc.QueryCreate
	if _, old := m.st.State().Queries().Get(nil, id); old != nil {
		op, q.ID = rpc.QueryUpdate, id
	}
	return do0(t, m, rpc.QueryApply, &rpc.QueryApplyRequest{Op: op, Query: q}).ID
}

func confEntry(kind, name string) *configentry.Entry {
	e := &configentry.Entry{Kind: kind, Name: name}
	switch kind {
	case "service-defaults":
		e.Body.ServiceDefaults = &configentry.ServiceDefaults{Protocol: "http"}
	case "service-resolver":
		e.Body.ServiceResolver = &configentry.ServiceResolver{}
	case "service-intentions":
		e.Body.ServiceIntentions = &configentry.ServiceIntentions{Sources: []*configentry.Source{{Name: "db", Action: "allow"}}}
	case "terminating-gateway":
		e.Body.TerminatingGateway = &configentry.TerminatingGateway{}
	case "traffic-policy":
		e.Body.TrafficPolicy, e.Meta = &configentry.TrafficPolicy{}, map[string]string{configentry.MetaSingle: "primary"}
	case "proxy-defaults":
		e.Body.ProxyDefaults = &configentry.ProxyDefaults{}
	}
	return e
}

// plain returns a call of an operation whose reply does not matter.
func plain[Req, Resp any](op rpc.Method[Req, Resp], in func(m *matrix, secret string) *Req) call {
	return func(m *matrix, secret string) (bool, error) {
		_, err := rpc.Call(m.t.Context(), m, op, in(m, secret))
		return err == nil, err
	}
}

// look returns a call that is permitted if its answer is not empty.
func look[Req, Resp any](op rpc.Method[Req, Resp], in func(m *matrix, secret string) *Req, has func(m *matrix, out *Resp) bool) call {
	return func(m *matrix, secret string) (bool, error) {
		out, err := rpc.Call(m.t.Context(), m, op, in(m, secret))
		return err == nil && has(m, out), err
	}
}

func (m *matrix) calls() map[string]call {
	all := map[string]call{}
	for _, some := range []map[string]call{catalogCalls(), keyCalls(), pageCalls(), sessionCalls(), tsigCalls(), objectCalls(),
		queryCalls(), configCalls(), intentionCalls(), operatorCalls(), caCalls(), drainCalls(), zoneCalls(), aclCalls(), streamCalls(),
		previewCalls(),
		externalCalls(), enrolCalls(), revisionCalls()} {
		for name, c := range some {
			all[name] = c
		}
	}
	return all
}

func catalogCalls() map[string]call {
	reg := func(r rpc.RegisterRequest) call {
		return plain(rpc.CatalogRegister, func(_ *matrix, s string) *rpc.RegisterRequest { r.Target = servertest.By(s); in := r; return &in })
	}
	dereg := func(d rpc.DeregisterRequest) call {
		return plain(rpc.CatalogDeregister, func(_ *matrix, s string) *rpc.DeregisterRequest { d.Target = servertest.By(s); in := d; return &in })
	}
	synced := func(of func(rpc.Target) rpc.SyncChange) call {
		return func(m *matrix, s string) (bool, error) {
			// Another change in the same request, with a management token, must not extend the rights.
			other := rpc.SyncChange{Register: &rpc.RegisterRequest{
				Target: servertest.By(servertest.Master), Registration: catalog.Registration{Node: n1(), Service: web()},
			}}
			if s == "" { // TestNoTokenWritesNothing would count that write
				other = of(servertest.By(s))
			}
			out, err := rpc.Call(m.t.Context(), m, rpc.CatalogSync,
				&rpc.SyncRequest{Target: servertest.By(servertest.Master), Changes: []rpc.SyncChange{other, of(servertest.By(s))}})
			if err == nil {
				err = errors.Join(out.Results[0].Err(), out.Results[1].Err())
			}
			return err == nil, err
		}
	}
	moved := n1()
	moved.Address = "10.0.0.2"
	service := func(s string) *rpc.ServiceRequest {
		return &rpc.ServiceRequest{ReadOptions: servertest.Asking(s), Service: "web"}
	}
	node := func(_ *matrix, s string) *rpc.NodeRequest {
		return &rpc.NodeRequest{ReadOptions: servertest.Asking(s), Node: "n1"}
	}
	instances := func(_ *matrix, out *rpc.InstancesReply) bool { return len(out.Instances) == 1 }
	check := func(id string) func(*matrix, *rpc.ChecksReply) bool {
		return func(_ *matrix, out *rpc.ChecksReply) bool {
			return slices.ContainsFunc(out.Checks, func(c *catalog.Check) bool { return c.CheckID == id })
		}
	}
	services := func(filter string) call {
		return look(rpc.CatalogServices, func(_ *matrix, s string) *rpc.ServicesRequest {
			in := &rpc.ServicesRequest{ReadOptions: servertest.Asking(s)}
			in.Filter = filter
			return in
		}, func(_ *matrix, out *rpc.ServicesReply) bool { return out.Services["web"] != nil })
	}
	where := &catalog.Coordinate{Vec: make([]float64, 8), Error: 1.5}
	return map[string]call{
		"Catalog.Register node":             reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n9()}}),
		"Catalog.Register changed node":     reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: moved}}),
		"Catalog.Register service":          reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n1(), Service: web()}}),
		"Catalog.Register node and service": reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n9(), Service: web()}}),
		"Catalog.Register other's ID": reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n1(),
			Service: &catalog.Service{ID: "web1", Name: "db"}}}),
		"Catalog.Register node check": reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n1(),
			Checks: []*catalog.Check{{CheckID: "nc2"}}}}),
		"Catalog.Register service check": reg(rpc.RegisterRequest{Registration: catalog.Registration{Node: n1(),
			Checks: []*catalog.Check{{CheckID: "sc2", ServiceID: "web1"}}}}),
		"Catalog.Deregister node":          dereg(rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1"}}),
		"Catalog.Deregister service":       dereg(rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "N1", ServiceID: "web1"}}),
		"Catalog.Deregister service check": dereg(rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1", CheckID: "sc"}}),
		"Catalog.Deregister node check":    dereg(rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1", CheckID: "nc"}}),
		"Catalog.Deregister nothing":       dereg(rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1", ServiceID: "none"}}),
		"Catalog.Sync registration": synced(func(by rpc.Target) rpc.SyncChange {
			return rpc.SyncChange{Register: &rpc.RegisterRequest{Target: by,
				Registration: catalog.Registration{Node: n1(), SkipNodeUpdate: true, Service: web()}}}
		}),
		"Catalog.Sync deregistration": synced(func(by rpc.Target) rpc.SyncChange {
			return rpc.SyncChange{Deregister: &rpc.DeregisterRequest{Target: by, Deregistration: catalog.Deregistration{Node: "n1", CheckID: "sc"}}}
		}),
		"Catalog.Heartbeat": plain(rpc.CatalogHeartbeat, func(_ *matrix, s string) *rpc.HeartbeatRequest {
			return &rpc.HeartbeatRequest{Target: servertest.By(s), Node: "N1"}
		}),
		"Catalog.Datacenters": plain(rpc.CatalogDatacenters, func(_ *matrix, s string) *rpc.DatacentersRequest {
			return &rpc.DatacentersRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Catalog.Nodes": look(rpc.CatalogNodes, func(_ *matrix, s string) *rpc.NodesRequest {
			return &rpc.NodesRequest{ReadOptions: servertest.Asking(s)}
		}, func(_ *matrix, out *rpc.NodesReply) bool { return len(out.Nodes) == 1 }),
		"Catalog.Services":        services(""),
		"Catalog.Services filter": services("ServiceName == web"),
		"Catalog.Service":         look(rpc.CatalogService, func(_ *matrix, s string) *rpc.ServiceRequest { return service(s) }, instances),
		"Catalog.Node node":       look(rpc.CatalogNode, node, func(_ *matrix, out *rpc.NodeReply) bool { return out.Node != nil }),
		"Catalog.Node services":   look(rpc.CatalogNode, node, func(_ *matrix, out *rpc.NodeReply) bool { return len(out.Services) == 1 }),
		"Catalog.Inventory node":  look(rpc.CatalogInventory, node, func(_ *matrix, out *rpc.InventoryReply) bool { return len(out.Nodes) == 1 }),
		"Catalog.Inventory services": look(rpc.CatalogInventory, node, func(_ *matrix, out *rpc.InventoryReply) bool {
			return len(out.Nodes) == 1 && len(out.Nodes[0].Services) > 0
		}),
		"Catalog.Inventory checks": look(rpc.CatalogInventory, node, func(_ *matrix, out *rpc.InventoryReply) bool {
			return len(out.Nodes) == 1 && len(out.Nodes[0].Checks) > 0
		}),
		"Coordinate.Update": plain(rpc.CoordinateUpdate, func(_ *matrix, s string) *rpc.CoordinateUpdateRequest {
			return &rpc.CoordinateUpdateRequest{Target: servertest.By(s), NodeCoordinate: catalog.NodeCoordinate{Node: "n1", Coord: where}}
		}),
		"Coordinate.Nodes": look(rpc.CoordinateNodes, func(_ *matrix, s string) *rpc.CoordinateNodesRequest {
			return &rpc.CoordinateNodesRequest{ReadOptions: servertest.Asking(s)}
		}, func(_ *matrix, out *rpc.CoordinatesReply) bool { return len(out.Coordinates) == 1 }),
		"Coordinate.Node": plain(rpc.CoordinateNode, func(_ *matrix, s string) *rpc.CoordinateNodeRequest {
			return &rpc.CoordinateNodeRequest{ReadOptions: servertest.Asking(s), Node: "n1"}
		}),
		"Coordinate.Datacenters": plain(rpc.CoordinateDatacenters, func(_ *matrix, s string) *rpc.CoordinateDatacentersRequest {
			return &rpc.CoordinateDatacentersRequest{Target: servertest.By(s)}
		}),
		"Health.Service":            look(rpc.HealthService, func(_ *matrix, s string) *rpc.ServiceRequest { return service(s) }, instances),
		"Health.Node node check":    look(rpc.HealthNode, node, check("nc")),
		"Health.Node service check": look(rpc.HealthNode, node, check("sc")),
		"Health.Checks": look(rpc.HealthChecks, func(_ *matrix, s string) *rpc.ChecksRequest {
			return &rpc.ChecksRequest{ReadOptions: servertest.Asking(s), Service: "web"}
		}, check("sc")),
		"Health.State": look(rpc.HealthState, func(_ *matrix, s string) *rpc.StateRequest {
			return &rpc.StateRequest{ReadOptions: servertest.Asking(s), State: catalog.Any}
		}, check("nc")),
		"Status.Leader": plain(rpc.StatusLeader, func(_ *matrix, s string) *rpc.StatusRequest { return &rpc.StatusRequest{Target: servertest.By(s)} }),
		"Status.Peers":  plain(rpc.StatusPeers, func(_ *matrix, s string) *rpc.StatusRequest { return &rpc.StatusRequest{Target: servertest.By(s)} }),
	}
}

// said returns the errors of a transaction's operations as an error.
func said(out *rpc.TxnReply, err error) error {
	if err != nil {
		return err
	}
	for _, e := range out.Errors {
		if strings.Contains(e.What, "lacks permission") {
			return fault.Newf(fault.Denied, "%s", e.What)
		}
	}
	return nil
}

func keyCalls() map[string]call {
	apply := func(op kv.KeyOp) call {
		return plain(rpc.KeyApply, func(m *matrix, s string) *rpc.KeyApplyRequest {
			op.Session = m.session
			return &rpc.KeyApplyRequest{Target: servertest.By(s), KeyOp: op}
		})
	}
	txn := func(ops ...kv.Op) call {
		return func(m *matrix, s string) (bool, error) {
			out, err := rpc.Call(m.t.Context(), m, rpc.TxnApply, &rpc.TxnRequest{Target: servertest.By(s), Ops: ops})
			return false, said(out, err)
		}
	}
	read := func(op kv.Op) call {
		return func(m *matrix, s string) (bool, error) {
			out, err := rpc.Call(m.t.Context(), m, rpc.TxnRead, &rpc.TxnReadRequest{ReadOptions: servertest.Asking(s), Ops: []kv.Op{op}})
			if err = said(out, err); err != nil {
				return false, err
			}
			return slices.ContainsFunc(out.Results, func(r kv.Result) bool { return r.KV != nil && r.KV.Key == "k/a" }), nil
		}
	}
	key := func(verb kv.Verb, key string) kv.Op {
		return kv.Op{KV: &kv.KeyOp{Verb: verb, Key: key, Session: servertest.N1ID}}
	}
	node := func(verb kv.Verb, n catalog.Node) kv.Op { return kv.Op{Node: &kv.NodeOp{Verb: verb, Node: n}} }
	service := func(verb kv.Verb) kv.Op {
		return kv.Op{Service: &kv.ServiceOp{Verb: verb, Node: "n1", Service: *web()}}
	}
	check := func(verb kv.Verb, id, service string) kv.Op {
		return kv.Op{Check: &kv.CheckOp{Verb: verb, Check: catalog.Check{Node: "n1", CheckID: id, Name: id, ServiceID: service}}}
	}
	list := func(_ *matrix, s string) *rpc.KeyListRequest {
		return &rpc.KeyListRequest{ReadOptions: servertest.Asking(s), Prefix: "k/"}
	}
	out := map[string]call{
		"Key.Get": plain(rpc.KeyGet, func(_ *matrix, s string) *rpc.KeyGetRequest {
			return &rpc.KeyGetRequest{ReadOptions: servertest.Asking(s), Key: "k/a"}
		}),
		"Key.List": look(rpc.KeyList, list, func(_ *matrix, out *rpc.EntriesReply) bool {
			return slices.ContainsFunc(out.Entries, func(e *kv.Entry) bool { return e.Key == "k/a" })
		}),
		"Key.Names":                     look(rpc.KeyNames, list, func(_ *matrix, out *rpc.KeyNamesReply) bool { return slices.Contains(out.Names, "k/a") }),
		"Txn.Apply key set":             txn(key(kv.Set, "k/a")),
		"Txn.Apply key delete-tree":     txn(key(kv.DeleteTree, "k/")),
		"Txn.Apply two keys":            txn(key(kv.Set, "k/a"), key(kv.Get, "k/b")),
		"Txn.Apply node set":            txn(node(kv.Set, *n1())),
		"Txn.Apply node delete":         txn(node(kv.Delete, *n1())),
		"Txn.Apply service set":         txn(service(kv.Set)),
		"Txn.Apply service delete":      txn(service(kv.Delete)),
		"Txn.Apply check set":           txn(check(kv.Set, "nc", "")),
		"Txn.Apply service check set":   txn(check(kv.Set, "sc", "web1")),
		"Txn.Apply check delete":        txn(check(kv.Delete, "nc", "")),
		"Txn.Read key get":              read(key(kv.Get, "k/a")),
		"Txn.Read key get-or-empty":     read(key(kv.GetOrEmpty, "k/a")),
		"Txn.Read key check-index":      read(key(kv.CheckIndex, "k/a")),
		"Txn.Read key check-session":    read(key(kv.CheckSession, "k/a")),
		"Txn.Read key check-not-exists": read(key(kv.CheckNotExists, "k/none")),
		"Txn.Read key get-tree":         read(key(kv.GetTree, "k/")),
		"Txn.Read node get":             read(node(kv.Get, catalog.Node{Name: "n1"})),
		"Txn.Read node get by ID":       read(node(kv.Get, catalog.Node{ID: servertest.N1ID})),
		"Txn.Read service get":          read(service(kv.Get)),
		"Txn.Read check get":            read(check(kv.Get, "nc", "")),
		"Txn.Read service check get":    read(check(kv.Get, "sc", "")),
	}
	for _, verb := range []kv.Verb{kv.Set, kv.CAS, kv.Lock, kv.Unlock, kv.Delete, kv.DeleteCAS} {
		out["Key.Apply "+string(verb)] = apply(kv.KeyOp{Verb: verb, Key: "k/a"})
	}
	out["Key.Apply delete-tree"] = apply(kv.KeyOp{Verb: kv.DeleteTree, Key: "k/"})
	return out
}

func sessionCalls() map[string]call {
	has := func(m *matrix, out *rpc.SessionsReply) bool { return len(out.Sessions) > 0 }
	one := func(id string) func(m *matrix, s string) *rpc.SessionRequest {
		return func(m *matrix, s string) *rpc.SessionRequest {
			in := &rpc.SessionRequest{Target: servertest.By(s), ID: id}
			if id == "" {
				in.ID = m.session
			}
			return in
		}
	}
	list := func(node string) call {
		return look(rpc.SessionList, func(_ *matrix, s string) *rpc.SessionListRequest {
			return &rpc.SessionListRequest{ReadOptions: servertest.Asking(s), Node: node}
		}, has)
	}
	return map[string]call{
		"Session.Create": plain(rpc.SessionCreate, func(_ *matrix, s string) *rpc.SessionCreateRequest {
			return &rpc.SessionCreateRequest{Target: servertest.By(s), Session: kv.Session{Node: "n1"}}
		}),
		"Session.Destroy":         plain(rpc.SessionDestroy, one("")),
		"Session.Destroy unknown": plain(rpc.SessionDestroy, one(servertest.N1ID)),
		"Session.Renew":           plain(rpc.SessionRenew, one("")),
		"Session.Get": look(rpc.SessionGet, func(m *matrix, s string) *rpc.SessionGetRequest {
			return &rpc.SessionGetRequest{ReadOptions: servertest.Asking(s), ID: m.session}
		}, has),
		"Session.List all":  list(""),
		"Session.List node": list("n1"),
		"Event.Fire": plain(rpc.EventFire, func(_ *matrix, s string) *rpc.EventFireRequest {
			return &rpc.EventFireRequest{Target: servertest.By(s), Event: kv.Event{Name: "e"}}
		}),
	}
}

func queryCalls() map[string]call {
	web := query.Service{Service: "web"}
	apply := func(op rpc.QueryOp, q query.Query) call {
		return plain(rpc.QueryApply, func(m *matrix, s string) *rpc.QueryApplyRequest {
			in := q
			in.Service = web
			if op != rpc.QueryCreate {
				in.ID = m.query
			}
			return &rpc.QueryApplyRequest{Target: servertest.By(s), Op: op, Query: &in}
		})
	}
	withoutName := func(op rpc.QueryOp, q func(*matrix) query.Query) call {
		return plain(rpc.QueryApply, func(m *matrix, s string) *rpc.QueryApplyRequest {
			in := q(m)
			in.Service = web
			return &rpc.QueryApplyRequest{Target: servertest.By(s), Op: op, Query: &in}
		})
	}
	stored := func(m *matrix) query.Query { return query.Query{ID: m.unnamed} }
	get := func(id func(*matrix) string) call {
		return plain(rpc.QueryGet, func(m *matrix, s string) *rpc.QueryGetRequest {
			return &rpc.QueryGetRequest{ReadOptions: servertest.Asking(s), ID: id(m)}
		})
	}
	list := func(id func(*matrix) string) call {
		return look(rpc.QueryList, func(_ *matrix, s string) *rpc.QueryListRequest {
			return &rpc.QueryListRequest{ReadOptions: servertest.Asking(s)}
		}, func(m *matrix, out *rpc.QueriesReply) bool {
			return slices.ContainsFunc(out.Queries, func(q *query.Query) bool { return q.ID == id(m) })
		})
	}
	named, unnamed := func(m *matrix) string { return m.query }, func(m *matrix) string { return m.unnamed }
	execute := func(id func(*matrix) string) call {
		return look(rpc.QueryExecute, func(m *matrix, s string) *rpc.QueryExecuteRequest {
			return &rpc.QueryExecuteRequest{ReadOptions: servertest.Asking(s), Query: id(m)}
		}, func(_ *matrix, out *rpc.QueryExecuteReply) bool { return len(out.Instances) == 1 })
	}
	return map[string]call{
		"Query.Apply create":            apply(rpc.QueryCreate, query.Query{Name: "q9"}),
		"Query.Apply create unnamed":    apply(rpc.QueryCreate, query.Query{}),
		"Query.Apply create template":   apply(rpc.QueryCreate, query.Query{Template: query.Template{Type: query.PrefixMatch}}),
		"Query.Apply create in session": withoutName(rpc.QueryCreate, func(m *matrix) query.Query { return query.Query{Session: m.session} }),
		"Query.Apply update unnamed":    withoutName(rpc.QueryUpdate, stored),
		"Query.Apply delete unnamed":    withoutName(rpc.QueryDelete, stored),
		"Query.Apply delete unknown":    withoutName(rpc.QueryDelete, func(*matrix) query.Query { return query.Query{ID: servertest.N1ID} }),
		"Query.Apply update":            apply(rpc.QueryUpdate, query.Query{Name: "q"}),
		"Query.Apply rename":            apply(rpc.QueryUpdate, query.Query{Name: "q9"}),
		"Query.Apply delete":            apply(rpc.QueryDelete, query.Query{}),
		"Query.Get":                     get(named),
		"Query.Get unnamed":             get(unnamed),
		"Query.List":                    list(named),
		"Query.List unnamed":            list(unnamed),
		"Query.Explain": plain(rpc.QueryExplain, func(_ *matrix, s string) *rpc.QueryExecuteRequest {
			return &rpc.QueryExecuteRequest{ReadOptions: servertest.Asking(s), Query: "q"}
		}),
		"Query.Execute": execute(named),
		"Query.Execute own token": func(m *matrix, s string) (bool, error) {
			seen, err := execute(func(m *matrix) string { return m.tokened })(m, s)
			if err == nil && !seen {
				err = fault.Newf(fault.Denied, "the query's token lacks permission")
			}
			return seen, err
		},
		"Query.ExecuteRemote": look(rpc.QueryExecuteRemote, func(_ *matrix, s string) *rpc.QueryRemoteRequest {
			return &rpc.QueryRemoteRequest{ReadOptions: servertest.Asking(s), Query: &query.Query{Service: web}}
		}, func(_ *matrix, out *rpc.QueryExecuteReply) bool { return len(out.Instances) == 1 }),
	}
}

func configCalls() map[string]call {
	out := map[string]call{
		"Config.Apply default policy": plain(rpc.ConfigApply, func(_ *matrix, s string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Target: servertest.By(s), Kind: "traffic-policy", Name: "*"}
		}),
		"Config.Apply delete": plain(rpc.ConfigApply, func(_ *matrix, s string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Target: servertest.By(s), Kind: "service-defaults", Name: "web"}
		}),
	}
	for name, fields := range map[string]string{
		"redirect":        `"service-resolver","Redirect":{"Service":"db"}`,
		"failover":        `"service-resolver","Failover":{"*":{"Service":"db"}}`,
		"failover target": `"service-resolver","Failover":{"*":{"Targets":[{"Service":"db"}]}}`,
		"splitter":        `"service-splitter","Splits":[{"Weight":100,"Service":"db"}]`,
		"route":           `"service-router","Routes":[{"Destination":{"Service":"db"}}]`,
		"split":           `"traffic-policy","Split":[{"Weight":1,"Service":"db"}]`,
	} {
		out["Config.Apply "+name] = plain(rpc.ConfigApply, func(m *matrix, s string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Target: servertest.By(s), Put: servertest.Entry(m.t, `{"Name":"web","Kind":`+fields+`}`), CAS: new(uint64(1))}
		})
	}
	for kind, name := range map[string]string{
		"service-defaults": "web", "service-resolver": "web", "service-intentions": "web", "proxy-defaults": "global", "terminating-gateway": "gate",
		"traffic-policy": "web",
	} {
		out["Config.Apply "+kind] = plain(rpc.ConfigApply, func(_ *matrix, s string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Target: servertest.By(s), Put: confEntry(kind, name)}
		})
		if kind == "service-resolver" {
			continue
		}
		out["Config.Get "+kind] = plain(rpc.ConfigGet, func(_ *matrix, s string) *rpc.ConfigGetRequest {
			return &rpc.ConfigGetRequest{ReadOptions: servertest.Asking(s), Kind: kind, Name: name}
		})
		if kind == "service-defaults" || kind == "proxy-defaults" || kind == "traffic-policy" {
			out["Config.List "+kind] = look(rpc.ConfigList, func(_ *matrix, s string) *rpc.ConfigListRequest {
				return &rpc.ConfigListRequest{ReadOptions: servertest.Asking(s), Kind: kind}
			}, func(_ *matrix, out *rpc.ConfigEntriesReply) bool { return len(out.Entries) == 1 })
		}
	}
	return out
}

func operatorCalls() map[string]call {
	keyring := func(op rpc.KeyringOp) call {
		return plain(rpc.PoolKeyring, func(_ *matrix, s string) *rpc.KeyringRequest {
			return &rpc.KeyringRequest{Target: servertest.By(s), Op: op}
		})
	}
	pilot := func(_ *matrix, s string) *rpc.AutopilotRequest {
		return &rpc.AutopilotRequest{ReadOptions: servertest.Asking(s)}
	}
	nobody := func(_ *matrix, s string) *rpc.RaftPeerRequest {
		return &rpc.RaftPeerRequest{Target: servertest.By(s), ID: "nobody"}
	}
	return map[string]call{
		"Pool.Keyring list": keyring(rpc.KeyringList), "Pool.Keyring install": keyring(rpc.KeyringInstall),
		"Pool.Keyring use": keyring(rpc.KeyringUse), "Pool.Keyring remove": keyring(rpc.KeyringRemove),
		"Pool.ForceLeave": plain(rpc.PoolForceLeave, func(_ *matrix, s string) *rpc.ForceLeaveRequest {
			return &rpc.ForceLeaveRequest{Target: servertest.By(s), Node: "x"}
		}),
		"Pool.FlushDNS": plain(rpc.PoolFlushDNS, func(_ *matrix, s string) *rpc.FlushDNSRequest {
			return &rpc.FlushDNSRequest{Target: servertest.By(s), Name: "."}
		}),
		"Pool.ForgetDatacenter": plain(rpc.ForgetDatacenter, func(_ *matrix, s string) *rpc.ForgetDatacenterRequest {
			return &rpc.ForgetDatacenterRequest{Target: servertest.By(s), Name: "x"}
		}),
		"Catalog.Overview": plain(rpc.CatalogOverview, func(_ *matrix, s string) *rpc.OverviewRequest {
			return &rpc.OverviewRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Operator.Usage": plain(rpc.OperatorUsage, func(_ *matrix, s string) *rpc.UsageRequest {
			return &rpc.UsageRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Operator.Promote": plain(rpc.Promote, func(_ *matrix, s string) *rpc.PromoteRequest { return &rpc.PromoteRequest{Target: servertest.By(s)} }),
		"Promotion.Exchange": plain(rpc.PromotionExchange, func(_ *matrix, s string) *rpc.ExchangeRequest {
			return &rpc.ExchangeRequest{Target: servertest.By(s)}
		}),
		"Promotion.Base": plain(rpc.PromotionBase, func(_ *matrix, s string) *rpc.ReadOptions { return new(servertest.Asking(s)) }),
		"Operator.AcceptDatacenter": plain(rpc.AcceptDatacenter, func(_ *matrix, s string) *rpc.AcceptDatacenterRequest {
			return &rpc.AcceptDatacenterRequest{Target: servertest.By(s), Name: "dc1"}
		}),
		"Operator.Federation": plain(rpc.FederationStatus, func(_ *matrix, s string) *rpc.FederationStatusRequest {
			return &rpc.FederationStatusRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Operator.FederationOverview": plain(rpc.FederationOverview, func(_ *matrix, s string) *rpc.FederationOverviewRequest {
			return &rpc.FederationOverviewRequest{Target: servertest.By(s)}
		}),
		"Operator.RaftConfiguration": plain(rpc.RaftConfiguration, func(_ *matrix, s string) *rpc.RaftConfigurationRequest {
			return &rpc.RaftConfigurationRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Operator.RaftForks": plain(rpc.RaftForks, func(_ *matrix, s string) *rpc.RaftConfigurationRequest {
			return &rpc.RaftConfigurationRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Raft.History": plain(rpc.RaftHistory, func(_ *matrix, s string) *rpc.RaftHistoryRequest {
			return &rpc.RaftHistoryRequest{Target: servertest.By(s)}
		}),
		"Operator.RaftRemovePeer":     plain(rpc.RaftRemovePeer, nobody),
		"Operator.RaftTransferLeader": plain(rpc.RaftTransferLeader, nobody),
		"Operator.RaftCompare": plain(rpc.RaftCompare,
			func(_ *matrix, s string) *rpc.RaftCompareRequest {
				return &rpc.RaftCompareRequest{Target: servertest.By(s)}
			}),
		"Operator.AutopilotGet": plain(rpc.AutopilotGet, pilot),
		"Operator.AutopilotSet": plain(rpc.AutopilotSet, func(m *matrix, s string) *rpc.AutopilotSetRequest {
			return &rpc.AutopilotSetRequest{Target: servertest.By(s), Config: m.st.Autopilot().Config()}
		}),
		"Operator.AutopilotHealth": plain(rpc.AutopilotHealth, pilot),
		"Operator.AutopilotState":  plain(rpc.AutopilotState, pilot),
		"Raft.Pledge":              plain(rpc.RaftPledge, func(_ *matrix, s string) *rpc.PledgeRequest { return &rpc.PledgeRequest{Target: servertest.By(s)} }),
		"Raft.Stats": plain(rpc.RaftStats, func(_ *matrix, s string) *rpc.RaftStatsRequest {
			return &rpc.RaftStatsRequest{Target: servertest.By(s)}
		}),
		"Pool.Ping": plain(rpc.PoolPing, func(_ *matrix, s string) *rpc.PingRequest { return &rpc.PingRequest{Target: servertest.By(s)} }),
		"Pool.Connected": plain(rpc.PoolConnected, func(_ *matrix, s string) *rpc.ConnectedRequest {
			return &rpc.ConnectedRequest{Target: servertest.By(s)}
		}),
		"Operator.Setup": plain(rpc.OperatorSetup, func(_ *matrix, s string) *rpc.SetupRequest { return &rpc.SetupRequest{Target: servertest.By(s)} }),
		"Status.Contact": plain(rpc.StatusContact, func(_ *matrix, s string) *rpc.ContactRequest { return &rpc.ContactRequest{Target: servertest.By(s)} }),
		"Operator.Disconnected": plain(rpc.OperatorDisconnected, func(_ *matrix, s string) *rpc.DisconnectedRequest {
			return &rpc.DisconnectedRequest{Target: servertest.By(s)}
		}),
		"Raft.Demote": plain(rpc.RaftDemote, func(_ *matrix, s string) *rpc.RaftDemoteRequest {
			return &rpc.RaftDemoteRequest{Target: servertest.By(s), ID: "nobody"}
		}),
		"Raft.Leave": plain(rpc.RaftLeave, nobody),
		"Raft.Sum":   plain(rpc.RaftSum, func(_ *matrix, s string) *rpc.RaftSumRequest { return &rpc.RaftSumRequest{Target: servertest.By(s)} }),
	}
}

func aclCalls() map[string]call {
	gone := func(_ *matrix, s string) *rpc.ACLDeleteRequest {
		return &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(s), ID: servertest.N1ID}
	}
	get := func(_ *matrix, s string) *rpc.ACLGetRequest {
		return &rpc.ACLGetRequest{ReadOptions: servertest.Asking(s), ID: acl.ManagementID}
	}
	list := func(_ *matrix, s string) *rpc.ACLListRequest {
		return &rpc.ACLListRequest{ReadOptions: servertest.Asking(s)}
	}
	set := func(update bool) call {
		return plain(rpc.ACLTokenSet, func(_ *matrix, s string) *rpc.ACLTokenSetRequest {
			in := &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(s), Update: update}
			if update {
				in.Set.AccessorID = servertest.N1ID
			}
			return in
		})
	}
	token := func(accessor string) call {
		return plain(rpc.ACLTokenGet, func(_ *matrix, s string) *rpc.ACLTokenGetRequest {
			return &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(s), Accessor: accessor}
		})
	}
	block := func(_ *matrix, s string) *rpc.ACLBlockRequest {
		return &rpc.ACLBlockRequest{Target: servertest.By(s), Accessor: servertest.N1ID}
	}
	return map[string]call{
		"ACL.Bootstrap": plain(rpc.ACLBootstrap, func(_ *matrix, s string) *rpc.ACLBootstrapRequest {
			return &rpc.ACLBootstrapRequest{ACLWrite: servertest.Writing(s)}
		}),
		"ACL.Resolve": plain(rpc.ACLResolve, func(_ *matrix, s string) *rpc.ACLResolveRequest {
			return &rpc.ACLResolveRequest{Target: servertest.By(s)}
		}),
		"ACL.Replication": plain(rpc.ACLReplication, func(_ *matrix, s string) *rpc.ACLReplicationRequest {
			return &rpc.ACLReplicationRequest{Target: servertest.By(s)}
		}),
		"ACL.Lacks": plain(rpc.ACLLacks, func(_ *matrix, s string) *rpc.ACLLacksRequest {
			return &rpc.ACLLacksRequest{ReadOptions: rpc.ReadOptions{Target: servertest.By(s)}}
		}),
		"ACL.Permitted": plain(rpc.ACLPermitted, func(_ *matrix, s string) *rpc.ACLPermittedRequest {
			return &rpc.ACLPermittedRequest{Target: servertest.By(s), Resource: acl.Operator, Access: acl.Write}
		}),
		"ACL.TokenSet create": set(false), "ACL.TokenSet update": set(true),
		"ACL.TokenClone": plain(rpc.ACLTokenClone, func(_ *matrix, s string) *rpc.ACLTokenCloneRequest {
			return &rpc.ACLTokenCloneRequest{ACLWrite: servertest.Writing(s), Accessor: servertest.N1ID}
		}),
		"ACL.TokenDelete": plain(rpc.ACLTokenDelete, gone),
		"ACL.TokenGet":    token(acl.AnonymousID), "ACL.TokenGet self": token(""),
		"ACL.TokenList": plain(rpc.ACLTokenList, func(_ *matrix, s string) *rpc.ACLTokenListRequest {
			return &rpc.ACLTokenListRequest{ReadOptions: servertest.Asking(s)}
		}),
		"ACL.Block": plain(rpc.ACLBlock, block), "ACL.Unblock": plain(rpc.ACLUnblock, block),
		"ACL.BlockList": plain(rpc.ACLBlockList, list), "ACL.BlockDigests": plain(rpc.ACLBlockDigests, list),
		"ACL.PolicySet": plain(rpc.ACLPolicySet, func(_ *matrix, s string) *rpc.ACLPolicySetRequest {
			return &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(s), Set: acl.Policy{Name: "again"}}
		}),
		"ACL.PolicyDelete": plain(rpc.ACLPolicyDelete, gone), "ACL.PolicyGet": plain(rpc.ACLPolicyGet, get), "ACL.PolicyList": plain(rpc.ACLPolicyList, list),
		"ACL.RoleSet": plain(rpc.ACLRoleSet, func(_ *matrix, s string) *rpc.ACLRoleSetRequest {
			return &rpc.ACLRoleSetRequest{ACLWrite: servertest.Writing(s), Set: acl.Role{Name: "again"}}
		}),
		"ACL.MethodSet": plain(rpc.ACLMethodSet, func(_ *matrix, s string) *rpc.ACLMethodSetRequest {
			return &rpc.ACLMethodSetRequest{ACLWrite: servertest.Writing(s), Set: acl.AuthMethod{Name: "m"}}
		}),
		"ACL.MethodDelete": plain(rpc.ACLMethodDelete, gone), "ACL.MethodGet": plain(rpc.ACLMethodGet, get), "ACL.MethodList": plain(rpc.ACLMethodList, list),
		"ACL.BindingSet": plain(rpc.ACLBindingSet, func(_ *matrix, s string) *rpc.ACLBindingSetRequest {
			return &rpc.ACLBindingSetRequest{ACLWrite: servertest.Writing(s), Set: acl.BindingRule{AuthMethod: "m"}}
		}),
		"ACL.BindingDelete": plain(rpc.ACLBindingDelete, gone), "ACL.BindingGet": plain(rpc.ACLBindingGet, get),
		"ACL.BindingList": plain(rpc.ACLBindingList, func(_ *matrix, s string) *rpc.ACLBindingListRequest {
			return &rpc.ACLBindingListRequest{ReadOptions: servertest.Asking(s)}
		}),
		"ACL.Login":   plain(rpc.ACLLogin, func(*matrix, string) *rpc.ACLLoginRequest { return &rpc.ACLLoginRequest{AuthMethod: "m"} }),
		"OIDC.Offers": plain(rpc.OIDCOffers, func(*matrix, string) *rpc.OIDCOffersRequest { return new(rpc.OIDCOffersRequest) }),
		"OIDC.Begin":  plain(rpc.OIDCBegin, func(*matrix, string) *rpc.OIDCBeginRequest { return new(rpc.OIDCBeginRequest) }),
		"OIDC.Finish": plain(rpc.OIDCFinish, func(*matrix, string) *rpc.OIDCFinishRequest { return new(rpc.OIDCFinishRequest) }),
		"ACL.Logout": plain(rpc.ACLLogout, func(_ *matrix, s string) *rpc.ACLLogoutRequest {
			return &rpc.ACLLogoutRequest{ACLWrite: servertest.Writing(s)}
		}),
		"ACL.RoleDelete": plain(rpc.ACLRoleDelete, gone), "ACL.RoleGet": plain(rpc.ACLRoleGet, get), "ACL.RoleList": plain(rpc.ACLRoleList, list),
	}
}

// callStream opens a stream, sends a value and receives the reply.
func callStream(m *matrix, name string, hear any, say ...any) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute) // far more than any of them takes
	defer cancel()
	near, ended, err := m.stream(ctx, name)
	if err != nil {
		return err
	}
	for _, v := range say {
		err = errors.Join(err, near.Send(v))
	}
	if err == nil {
		err = near.Recv(hear)
	}
	_ = near.Close()
	if end := ended(); end != nil && !errors.Is(end, io.EOF) {
		return end
	}
	return err
}

// firstEvent opens a session as package push does, and returns the answer to a.
func firstEvent(m *matrix, a view.Ask) (view.Event, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute) // far more than it takes
	defer cancel()
	woken := make(chan struct{}, 1)
	session, err := m.Server.Subscribe(ctx, push.Request{}, func() { notify.Signal(woken) })
	if err != nil {
		return view.Event{}, err
	}
	defer session.Close()
	if err := session.Send(a); err != nil {
		return view.Event{}, cmp.Or(session.Refused(), err)
	}
	for {
		e, ok, again, err := session.Next(false)
		if err != nil {
			return e, cmp.Or(session.Refused(), err)
		}
		if ok && !e.Heartbeat {
			return e, nil
		}
		if ok {
			continue
		}
		var retry <-chan time.Time
		if !again.IsZero() {
			retry = time.After(time.Until(again))
		}
		select {
		case <-woken:
		case <-retry:
		case <-session.Done():
		case <-ctx.Done():
			return e, ctx.Err()
		}
	}
}

func streamCalls() map[string]call {
	follow := func(subject view.Subject) call {
		return func(m *matrix, s string) (bool, error) {
			e, err := firstEvent(m, view.Ask{Subject: subject, Secret: s})
			return len(e.Changes) > 0, err
		}
	}
	return map[string]call{
		"Snapshot.Save": func(m *matrix, s string) (bool, error) {
			return false, callStream(m, rpc.SnapshotSave.Name, new(rpc.SnapshotPiece), &rpc.SnapshotRequest{Target: servertest.By(s)})
		},
		"Snapshot.Restore": func(m *matrix, s string) (bool, error) {
			return false, callStream(m, rpc.SnapshotRestore.Name, new(rpc.SnapshotPiece), &rpc.SnapshotRequest{Target: servertest.By(s)},
				&rpc.SnapshotRequest{SnapshotPiece: rpc.SnapshotPiece{Data: []byte("no archive"), End: true}})
		},
		"Subscribe service": follow(view.Subject{Kind: view.KindService, Name: "web"}),
		"Subscribe node":    follow(view.Subject{Kind: view.KindNode, Name: "n1"}),
	}
}
