package lab

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/zones"
)

// Insist repeats a call at an agent until it succeeds.
func Insist[In, Out any](s *Sites, key string, m rpc.Method[In, Out], in *In) *Out {
	s.T.Helper()
	var out *Out
	s.Eventually(time.Minute, fmt.Sprintf("%s at %s", m.Name, key), func() (err error) {
		out, err = rpc.Call(s.T.Context(), s.Nodes[key].Caller, m, in)
		return err
	})
	return out
}

// Place registers an instance through an agent. An instance of the same service and tags is replaced.
func (s *Sites) Place(key, service, addr string, tags ...string) {
	s.T.Helper()
	Insist(s, key, rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Token: s.Token}, Registration: catalog.Registration{
		Node:    &catalog.Node{Name: "node-" + service + strings.Join(tags, ""), Address: addr},
		Service: &catalog.Service{Name: service, Port: 80, Tags: tags},
	}})
}

// PlaceEverywhere registers an instance of web in each datacenter, at 10.9.0.1 in dc1 and so on.
func (s *Sites) PlaceEverywhere() {
	for _, n := range s.Running(true) {
		s.Place(n.Key, "web", "10.9.0."+n.Key[:1])
	}
	s.Settle()
}

// Prepare creates a prepared query, and returns its ID.
func (s *Sites) Prepare(key, name string, service query.Service) string {
	s.T.Helper()
	in := &rpc.QueryApplyRequest{Target: rpc.Target{Token: s.Token}, Query: &query.Query{Name: name, Service: service}}
	return Insist(s, key, rpc.QueryApply, in).ID
}

// Resolver writes a service-resolver; fields is the rest of its JSON.
func (s *Sites) Resolver(name, fields string) {
	s.T.Helper()
	e := new(configentry.Entry)
	if err := e.UnmarshalJSON(fmt.Appendf(nil, `{"Kind": "service-resolver", "Name": %q, %s}`, name, fields)); err != nil {
		s.T.Fatal(err)
	}
	Insist(s, "1s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.Token}, Put: e})
}

// Defaults returns the request that writes a service-defaults entry.
func (s *Sites) Defaults(name string) *rpc.ConfigApplyRequest {
	e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"` + name + `"}`))
	harness.Must(s.T, err)
	return &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.Token}, Put: e}
}

// CreateEachKind creates an object of every kind that secondaries copy, and returns the secrets of the token and the TSIG key.
func (s *Sites) CreateEachKind(key, name string) (secrets []string) {
	s.T.Helper()
	token := s.TokenWith(key, acl.Policy{Name: name})
	Insist(s, key, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: s.AsRoot(), Set: acl.Role{Name: name}})
	Insist(s, key, rpc.ConfigApply, s.Defaults(name))
	return []string{token.SecretID, s.CreateZone(key, name).Secret}
}

// CreateZone creates the zone NAME.example with a record, and returns its TSIG key.
func (s *Sites) CreateZone(key, name string) *dnszone.TSIGKey {
	s.T.Helper()
	zone, root := name+".example.", s.AsRoot().Target
	Insist(s, key, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: root, Zone: zone, Create: true,
		Changes: []dnszone.Change{zones.Change(s.T, "set www."+zone+" A 10.0.0.1")}})
	return Insist(s, key, rpc.TSIGCreate, &rpc.TSIGRequest{Target: root, Key: dnszone.TSIGKey{Name: name, Zone: zone}}).Key
}

// Archive saves a snapshot at a server, and returns its path.
func (s *Sites) Archive(key string) string {
	s.T.Helper()
	f, err := os.Create(filepath.Join(s.T.TempDir(), "backup.snap"))
	harness.Must(s.T, err)
	harness.Must(s.T, s.Nodes[key].Store.Save(s.T.Context(), func(uint64) (io.Writer, error) { return f, nil }), f.Close())
	return f.Name()
}
