//go:build linux

package sizes

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/snapfile"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"consul.internal/test/harness"
)

const (
	rootToken = "11111111-1111-4111-8111-111111111111"
	dnsToken  = "22222222-2222-4222-8222-222222222222"

	perService = 20 // instances of an ordinary service
	// largeValues is the number of keys below large/. With 500 KB each, their list has 9 MB of JSON.
	largeValues = 14
	zoneName    = "corp.example"
)

// The kinds of generated IDs.
const (
	nodeIDs = iota + 1
	policyIDs
	roleIDs
	accessorIDs
	secretIDs
)

// id returns the generated UUID number i of a kind. The multiplication spreads the IDs as random ones are.
func id(kind, i int) string {
	return fmt.Sprintf("%08x-0000-4000-8%03x-%012x", uint32(i+1)*2654435761, kind, i)
}

func (r row) services() int { return (r.instances - r.large) / perService }

// objects returns the number of policies, and also of roles, queries, sessions and each kind of config entry.
func (r row) objects() int { return r.machines / 10 }

func nodeName(i int) string    { return fmt.Sprint("node-", i) }
func serviceName(i int) string { return fmt.Sprint("svc-", i) }
func queryName(i int) string   { return fmt.Sprint("query-", i) }
func nodeAddress(i int) string { return fmt.Sprintf("10.1.%d.%d", i/250, 1+i%250) }

// instance returns the registration of instance i. The first instances form the service "large". The first one of each service has
// the tag "canary".
func (r row) instance(i int) *catalog.Registration {
	name, nth := "large", i
	if i >= r.large {
		name, nth = serviceName((i-r.large)/perService), (i-r.large)%perService
	}
	n := i % r.machines
	service := &catalog.Service{
		ID: fmt.Sprint(name, "-", nth), Name: name, Port: 20000 + i/r.machines, Weights: catalog.Weights{Passing: 1, Warning: 1},
		Tags: []string{"production", fmt.Sprint("v1-", nth%3), "traefik.enable=true",
			fmt.Sprintf("traefik.http.routers.%[1]s.rule=Host(`%[1]s.%s`)", name, zoneName)},
		Meta: map[string]string{"version": fmt.Sprint("1.4.", nth%3), "team": fmt.Sprint("team-", len(name))},
	}
	if nth == 0 {
		service.Tags = append(service.Tags, "canary")
	}
	return &catalog.Registration{
		Node: &catalog.Node{
			ID: id(nodeIDs, n), Name: nodeName(n), Address: nodeAddress(n), Datacenter: "dc1",
			TaggedAddresses: map[string]string{"lan": nodeAddress(n), "wan": nodeAddress(n)},
			Meta:            map[string]string{"rack": fmt.Sprint(n % 20), "os": "debian"},
		},
		Service: service,
		Checks: []*catalog.Check{{
			Node: nodeName(n), CheckID: "service:" + service.ID, Name: "Service '" + name + "' check", Status: catalog.Passing,
			ServiceID: service.ID, Type: "http",
			Output: fmt.Sprintf(`HTTP GET http://%s:%d/health: 200 OK Output: {"status":"up"}`, nodeAddress(n), service.Port),
		}},
	}
}

// writeSnapshot writes an archive with the row's catalog, keys and ACL objects. Registering them would take many times as long.
func (r row) writeSnapshot(t *testing.T, path string) {
	st := state.New(nil)
	tx := st.Begin(1)
	tx.InitCluster(id(nodeIDs, r.machines), 1)
	r.addCatalog(t, tx)
	r.addKeys(tx)
	r.addACLs(t, state.ACLWriter{Txn: tx})
	tx.Commit()

	var image bytes.Buffer
	harness.Must(t, harness.Good(fsm.New(st, func(err error) { t.Error(err) }))(t).WriteImage(&image, st.Snapshot(), 1))
	file := harness.Good(os.Create(path))(t)
	meta := snapfile.Meta{ID: fmt.Sprint("1-1-", time.Now().UnixMilli()), Index: 1, Term: 1, Size: int64(image.Len())}
	harness.Must(t, snapfile.Write(file, meta, &image), file.Close())
}

func (r row) addCatalog(t *testing.T, tx *state.Txn) {
	for i := range r.instances {
		in := r.instance(i)
		if i < r.machines {
			// The leader would remove a node that has the check serfHealth and is no member.
			in.Checks = append(in.Checks, &catalog.Check{
				Node: in.Node.Name, CheckID: "alive", Name: "Node is alive", Status: catalog.Passing, Output: "Agent alive and reachable",
			})
		}
		harness.Must(t, tx.EnsureRegistration(in))
	}
	for i := range r.machines {
		at := &catalog.Coordinate{Vec: make([]float64, 8), Error: 0.2, Height: 1e-5}
		for d := range at.Vec {
			at.Vec[d] = float64((i+1)*(d+3)%997) / 997e3
		}
		state.Coordinates{Txn: tx}.Update([]catalog.NodeCoordinate{{Node: nodeName(i), Coord: at}})
	}
}

func (r row) addKeys(tx *state.Txn) {
	keys := state.KeyWriter{Txn: tx}
	for i := range r.instances / 10 {
		keys.Set(&kv.KeyOp{Key: fmt.Sprintf("config/%s/key-%d", serviceName(i/10), i%10), Value: bytes.Repeat([]byte("v"), 200)})
	}
	for i := range largeValues {
		keys.Set(&kv.KeyOp{Key: fmt.Sprint("large/", i), Value: bytes.Repeat([]byte("x"), r.largeValue)})
	}
}

func (r row) addACLs(t *testing.T, w state.ACLWriter) {
	policy := func(i int, name, rules string) acl.Link {
		p := &acl.Policy{ID: id(policyIDs, i), Name: name, Rules: rules}
		p.Seal()
		harness.Must(t, w.PutPolicy(p))
		return acl.Link{ID: p.ID}
	}
	token := func(in acl.Token) {
		in.CreateTime = time.Now().UTC()
		in.Seal()
		harness.Must(t, w.PutToken(&in, false))
	}
	for _, p := range acl.Builtin() {
		harness.Must(t, w.PutPolicy(p))
	}
	token(*acl.Anonymous())
	root := &acl.Token{AccessorID: id(accessorIDs, r.tokens), SecretID: rootToken, Policies: []acl.Link{{ID: acl.ManagementID}}}
	root.Seal()
	harness.Must(t, w.Bootstrap(root, 0))
	names := policy(r.objects(), "names", readRules(`node_prefix ""`, `service_prefix ""`, `query_prefix ""`))
	token(acl.Token{AccessorID: id(accessorIDs, r.tokens+1), SecretID: dnsToken, Policies: []acl.Link{names}})
	for i := range r.objects() {
		own := policy(i, fmt.Sprint("policy-", i), readRules(`key_prefix "shared/"`, fmt.Sprintf(`key_prefix "config/%s/"`, serviceName(i))))
		role := &acl.Role{ID: id(roleIDs, i), Name: fmt.Sprint("role-", i), Policies: []acl.Link{own}}
		role.Seal()
		harness.Must(t, w.PutRole(role))
	}
	for i := range r.tokens {
		service := serviceName(i % r.services())
		token(acl.Token{
			AccessorID: id(accessorIDs, i), SecretID: id(secretIDs, i), Description: fmt.Sprintf("workload %d of %s", i, service),
			Policies:          []acl.Link{{ID: id(policyIDs, i%r.objects())}},
			ServiceIdentities: []acl.ServiceIdentity{{ServiceName: service}},
		})
	}
}

func readRules(resources ...string) string {
	const read = ` { policy = "read" }` + "\n"
	return strings.Join(resources, read) + read
}

// zoneFile returns a zone with two hosts for each machine.
func (r row) zoneFile() string {
	var zone strings.Builder
	for i := range 2 * r.machines {
		fmt.Fprintf(&zone, "host-%d.%s. 300 IN A %s\n", i, zoneName, nodeAddress(i))
	}
	return zone.String()
}

// addObjects creates what the snapshot lacks, because the servers complete these objects when they store them.
func (w *world) addObjects(t *testing.T) {
	harness.Must(t, each(w.objects(), func(i int) error {
		service := serviceName(i)
		for _, r := range []request{
			{"POST", "/v1/query", fmt.Sprintf(`{"Name":%q,"Service":{"Service":%q}}`, queryName(i), service)},
			{"PUT", "/v1/session/create", fmt.Sprintf(`{"Node":%q,"NodeChecks":["alive"]}`, nodeName(i))},
			{"PUT", "/v1/config", fmt.Sprintf(`{"Kind":"service-defaults","Name":%q,"Protocol":"http"}`, service)},
			{"PUT", "/v1/config", fmt.Sprintf(`{"Kind":"service-resolver","Name":%q,"ConnectTimeout":"3s"}`, service)},
			{"PUT", "/v1/config", fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Sources":[{"Name":"large","Action":"allow"}]}`, service)},
		} {
			if err := w.leader.send(t.Context(), rootToken, r).want(200); err != nil {
				return err
			}
		}
		return nil
	}))
	w.leader.must(t, "POST", "/v1/query", `{"Name":"large","Service":{"Service":"large"}}`)
	w.leader.must(t, "POST", "/v1/query", `{"Name":"canary","Service":{"Service":"large","Tags":["canary"]}}`)
	harness.Must(t, w.command(t.Context(), w.leader, "dns", "zone", "create", zoneName).want(0))
	harness.Must(t, w.command(t.Context(), w.leader, "dns", "zone", "import", "-yes", zoneName, "zone.txt").want(0))
}
