package acl_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/generic"
	"consul.internal/model/history"
	"consul.internal/model/intention"
	"consul.internal/model/kv"
	"consul.internal/model/query"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// matrixNames returns the names in the test data that ACL rules can apply to, by
// resource.
func matrixNames() map[string][]string {
	return map[string][]string{
		"agent": {"node-a"}, "event": {"e"}, "intention": {"gate", "web"}, "key": {"k/a", "k/b", "k/none"},
		"node":  {"n1", "n9", "node-a", "node-a.dc1"},
		"query": {"q", "q9"}, "service": {"web", "db", "gate", "app", "consul"}, "session": {"n1", "node-a"},
		"dns_zone": {"corp.example"},
	}
}

const (
	matrixNode   = "aaaaaaaa-2222-2222-2222-222222222222" // ID of n1
	matrixNobody = "aaaaaaaa-9999-9999-9999-999999999999"
)

// bearer is a token with its permissions.
type bearer struct {
	aclmatrix.Grant
	name, secret string
	all          bool // it has all permissions
}

func (b *bearer) suffices(w aclmatrix.Alternatives) bool { return b.all || b.Suffices(w) }

// matrix is a server that denies by default, with one object of each kind as test data.
type matrix struct {
	*lab.Agent
	*lab.API
	cluster *lab.Cluster // nil in real time
	server  *lab.Member  // likewise
	t       *testing.T
	url     string // where the requests of the rows go
	clean   uint64 // index of the state in which the test data is complete
	things  map[string]string
	made    atomic.Uint64
}

func newMatrix(t *testing.T, args ...string) *matrix {
	t.Helper()
	key := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))
	other := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("o", 32)))
	cluster, n := startDenying(t, append([]string{"-ui", "-encrypt=" + key}, args...)...)
	m := &matrix{t: t, Agent: n.Agent, API: n.API, cluster: cluster, server: n, url: n.URL}
	m.things = map[string]string{
		"addr": n.IP, "root": lab.RootToken, "key": key, "otherkey": other, "nobody": matrixNobody, "n1": matrixNode, "pem": publicKey(t),
	}
	m.makeAccess()
	m.makeEnrolment()
	m.reset()
	if _, _, err := m.Client.Event().Fire(&api.UserEvent{Name: "e"}, nil); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(lab.Freshness, "the event, and the agent's service in the catalog", n.HasInstances("app", 1), func() error {
		events, _, err := m.Client.Event().List("e", nil)
		return lab.Unless(len(events) == 1, "got %d events, %v; want 1", len(events), err)
	})
	return m
}

// created is harness.Good for methods that also return write metadata.
func created[T any](v T, _ *api.WriteMeta, err error) func(*testing.T) T { return harness.Good(v, err) }

// publicKey returns a new public key in PEM, escaped for a JSON string.
func publicKey(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), "\n", `\n`)
}

// makeAccess creates one object of each kind under /v1/acl.
func (m *matrix) makeAccess() {
	m.t.Helper()
	c := m.Client.ACL()
	policy := created(c.PolicyCreate(&api.ACLPolicy{Name: "kept"}, nil))(m.t)
	role := created(c.RoleCreate(&api.ACLRole{Name: "kept", Policies: []*api.ACLLink{{ID: policy.ID}}}, nil))(m.t)
	token := created(c.TokenCreate(&api.ACLToken{Description: "kept", Policies: []*api.ACLLink{{ID: policy.ID}}}, nil))(m.t)
	pem := strings.ReplaceAll(m.things["pem"], `\n`, "\n")
	method := created(c.AuthMethodCreate(&api.ACLAuthMethod{Name: "kept", Type: "jwt",
		Config: map[string]any{"JWTValidationPubKeys": []string{pem}, "BoundIssuer": "i"}}, nil))(m.t)
	rule := created(c.BindingRuleCreate(&api.ACLBindingRule{AuthMethod: method.Name, BindType: "service", BindName: "web"}, nil))(m.t)
	var older struct{ ID string }
	if _, err := m.Client.Raw().Write("/v1/acl/create", map[string]string{"Name": "older"}, &older, nil); err != nil {
		m.t.Fatal(err)
	}
	blocked := created(c.TokenCreate(&api.ACLToken{Description: "blocked"}, nil))(m.t)
	if _, err := m.Client.Raw().Write("/v1/acl/block/"+blocked.AccessorID, nil, nil, nil); err != nil {
		m.t.Fatal(err)
	}
	for name, id := range map[string]string{
		"policy": policy.ID, "role": role.ID, "accessor": token.AccessorID, "secret": token.SecretID, "rule": rule.ID, "older": older.ID,
		"blocked": blocked.AccessorID,
	} {
		m.things[name] = id
	}
}

// makeEnrolment stores a machine and an invitation directly, because the server is not enrolled.
func (m *matrix) makeEnrolment() {
	m.t.Helper()
	for _, kind := range []string{trust.KindMachines, trust.KindInvitations} {
		o := generic.Object{Kind: kind, Level: capability.Continuity, Name: "kept", Value: []byte(`{"Name": "kept", "Services": ["kept"]}`)}
		harness.Must(m.t, m.Store.ChangeObject(m.t.Context(), &fsm.ChangeObject{Object: o}))
	}
}

// bearers returns the management token, no token, a token without rules, and tokens for
// each single permission and for all permissions that a row needs together.
func (m *matrix) bearers(ways []aclmatrix.Alternatives) []*bearer {
	m.t.Helper()
	all := []*bearer{
		{name: "management", secret: lab.RootToken, all: true}, {name: "anonymous"},
		{name: "no rules", secret: m.NewToken(m.t, "nothing", "").SecretID},
	}
	order, grants := aclmatrix.Grants(matrixNames(), ways)
	for i, name := range order {
		g := grants[name]
		all = append(all, &bearer{Grant: g, name: name, secret: m.NewToken(m.t, fmt.Sprintf("matrix-%d", i), g.Rules).SecretID})
	}
	return all
}

// ask performs an operation and fails the test on an error.
func ask[Req, Resp any](m *matrix, op rpc.Method[Req, Resp], in *Req) *Resp {
	m.t.Helper()
	out, err := rpc.Call(m.t.Context(), m.Caller, op, in)
	if err != nil {
		m.t.Fatalf("calling %s failed: %v", op.Name, err)
	}
	return out
}

// root returns an rpc.Target with the management token.
func (m *matrix) root() rpc.Target { return rpc.Target{Token: lab.RootToken} }

// reset restores the test data that a request may have changed.
func (m *matrix) reset() {
	m.t.Helper()
	m.resetAgent()
	state := m.Store.State()
	if m.clean != 0 && state.Index() == m.clean {
		return
	}
	ask(m, rpc.CatalogDeregister, &rpc.DeregisterRequest{Target: m.root(), Deregistration: catalog.Deregistration{Node: "n9"}})
	ask(m, rpc.CatalogRegister, &rpc.RegisterRequest{
		Target: m.root(), Registration: catalog.Registration{Node: &catalog.Node{ID: matrixNode, Name: "n1", Address: "10.0.0.1"},
			Service: &catalog.Service{ID: "web1", Name: "web", Port: 80, Tags: []string{"v1"}, Connect: catalog.Connect{Native: true}},
			Checks: []*catalog.Check{
				{CheckID: "nc", Name: "nc", Status: catalog.Passing}, {CheckID: "sc", Name: "sc", ServiceID: "web1", Status: catalog.Passing},
			}},
	})
	where := catalog.NodeCoordinate{Node: "n1", Coord: &catalog.Coordinate{Vec: make([]float64, 8), Error: 1.5}}
	if err := store.UpdateCoordinates(m.t.Context(), m.Store, []catalog.NodeCoordinate{where}); err != nil {
		m.t.Fatal(err)
	}
	for _, key := range []string{"k/a", "k/b"} {
		ask(m, rpc.KeyApply, &rpc.KeyApplyRequest{Target: m.root(), KeyOp: kv.KeyOp{Verb: kv.Set, Key: key, Value: []byte("value")}})
	}
	if _, s := state.Sessions().Get(nil, m.things["session"]); s == nil {
		m.things["session"] = ask(m, rpc.SessionCreate, &rpc.SessionCreateRequest{Target: m.root(), Session: kv.Session{Node: "n1"}}).ID
	}
	m.resetQueries()
	m.resetDrains()
	ask(m, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: m.root(), Zone: "corp.example.", Create: true, Changes: []dnszone.Change{
		zones.Change(m.t, "set db.corp.example A 10.0.0.7"), zones.Change(m.t, "delete new.corp.example"),
	}})
	if _, e := state.ConfigEntries().Get(nil, configentry.KindServiceIntentions, "gate"); e == nil {
		m.things["intention"] = ask(m, rpc.IntentionApply, &rpc.IntentionApplyRequest{Target: m.root(), Op: intention.Create,
			Intention: intention.Intention{SourceName: "gate", DestinationName: "gate", Action: intention.Allow}}).ID
	}
	for _, e := range []*configentry.Entry{
		{Kind: "service-defaults", Name: "web", Body: configentry.Body{ServiceDefaults: &configentry.ServiceDefaults{Protocol: "http"}}},
		{
			Kind: "service-intentions", Name: "web",
			Body: configentry.Body{ServiceIntentions: &configentry.ServiceIntentions{Sources: []*configentry.Source{{Name: "db", Action: "allow"}}}},
		},
		{Kind: "proxy-defaults", Name: "global", Body: configentry.Body{ProxyDefaults: &configentry.ProxyDefaults{}}},
		{Kind: "terminating-gateway", Name: "gate", Body: configentry.Body{TerminatingGateway: &configentry.TerminatingGateway{}}},
	} {
		ask(m, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: m.root(), Put: e})
	}
	for _, name := range []string{"new-key", "old-key"} {
		ask(m, rpc.TSIGDelete, &rpc.TSIGRequest{Target: m.root(), Key: dnszone.TSIGKey{Name: name}})
	}
	ask(m, rpc.TSIGCreate, &rpc.TSIGRequest{Target: m.root(), Key: dnszone.TSIGKey{Name: "old-key", Zone: "corp.example"}})
	for _, r := range state.Journal().All() {
		if r.Kind == history.Config {
			m.things["change-"+r.ID+"-"+r.Name] = fmt.Sprint(r.Number)
		}
	}
	m.clean = m.Store.State().Index()
}

// resetQueries restores the prepared queries of the test data and deletes all others.
func (m *matrix) resetQueries() {
	m.t.Helper()
	kept := map[string]bool{}
	for name, q := range map[string]query.Query{"query": {Name: "q"}, "unnamed": {}, "tokened": {Token: lab.RootToken}} {
		q.Service.Service = "web"
		op := rpc.QueryCreate
		if _, old := m.Store.State().Queries().Get(nil, m.things[name]); old != nil {
			op, q.ID = rpc.QueryUpdate, old.ID
		}
		m.things[name] = ask(m, rpc.QueryApply, &rpc.QueryApplyRequest{Target: m.root(), Op: op, Query: &q}).ID
		kept[m.things[name]] = true
	}
	_, all := m.Store.State().Queries().List(nil)
	for _, q := range all {
		if !kept[q.ID] {
			ask(m, rpc.QueryApply, &rpc.QueryApplyRequest{Target: m.root(), Op: rpc.QueryDelete, Query: q})
		}
	}
}

// resetDrains leaves one drain, which covers no instance.
func (m *matrix) resetDrains() {
	m.t.Helper()
	_, all := m.Store.State().Drains(nil)
	if len(all) == 0 {
		ask(m, rpc.DrainStart, &rpc.DrainRequest{Target: m.root(), Order: catalog.DrainOrder{Zone: "none", For: catalog.MaxDrain}})
		return
	}
	for _, d := range all[1:] {
		ask(m, rpc.DrainCancel, &rpc.DrainCancelRequest{Target: m.root(), ID: d.ID})
	}
}

// resetAgent restores the agent's own services and checks.
func (m *matrix) resetAgent() {
	m.t.Helper()
	name, _ := m.Local.NameOf("app1")
	if ttl, there := m.Local.Check("app-ttl"); name != "app" || !there || ttl.ServiceID != "app1" {
		if err := m.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{ID: "app1", Name: "app", Check: &api.AgentServiceCheck{
			CheckID: "app-ttl", TTL: "1h", Status: api.HealthPassing, DeregisterCriticalServiceAfter: "1h"}}); err != nil {
			m.t.Fatal(err)
		}
	}
	if ttl, there := m.Local.Check("node-ttl"); !there || ttl.ServiceID != "" {
		if err := m.Client.Agent().CheckRegister(&api.AgentCheckRegistration{Name: "node-ttl",
			AgentServiceCheck: api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing}}); err != nil {
			m.t.Fatal(err)
		}
	}
}
