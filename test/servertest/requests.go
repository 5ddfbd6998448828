package servertest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/test/zones"
)

// Master is the secret of the management token.
const Master = "aaaaaaaa-0000-0000-0000-00000000000a"

// N1ID is the ID of the node n1.
const N1ID = "aaaaaaaa-2222-2222-2222-222222222222"

// By returns a target with a token.
func By(secret string) rpc.Target { return rpc.Target{Token: secret} }

// Asking is By for a read.
func Asking(secret string) rpc.ReadOptions { return rpc.ReadOptions{Target: By(secret)} }

// Writing is By for a write of ACLs.
func Writing(secret string) rpc.ACLWrite { return rpc.ACLWrite{Target: By(secret)} }

// Do makes a call that must succeed.
func Do[Req, Resp any](t *testing.T, c rpc.Caller, m rpc.Method[Req, Resp], in *Req) *Resp {
	t.Helper()
	out, err := rpc.Call(t.Context(), c, m, in)
	if err != nil {
		t.Fatalf("%s: %v", m.Name, err)
	}
	return out
}

// Denied makes a call that must fail with a kind and a text.
func Denied[Req, Resp any](t *testing.T, c rpc.Caller, m rpc.Method[Req, Resp], in *Req, kind fault.Kind, text string) {
	t.Helper()
	_, err := rpc.Call(t.Context(), c, m, in)
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: %v, want %s: %s", m.Name, err, kind, text)
	}
}

// Refused reports whether an error is a denied permission.
func Refused(err error) bool {
	return errors.Is(err, fault.Denied) && strings.Contains(err.Error(), "lacks permission")
}

// Policy creates a policy.
func Policy(t *testing.T, s rpc.Caller, name, rules string) *acl.Policy {
	t.Helper()
	return Do(t, s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: Writing(Master), Set: acl.Policy{Name: name, Rules: rules}}).Policy
}

// Entry decodes a config entry.
func Entry(t *testing.T, text string) *configentry.Entry {
	t.Helper()
	e, err := configentry.DecodeJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func Register(service string, port int) *rpc.RegisterRequest {
	return &rpc.RegisterRequest{
		Registration: catalog.Registration{Node: &catalog.Node{Name: "n1", Address: "10.0.0.1", Meta: map[string]string{"os": "linux"}},
			Service: &catalog.Service{Name: service, Port: port, Tags: []string{"v1"}},
			Checks:  []*catalog.Check{{CheckID: service, ServiceID: service, Status: catalog.Warning}}},
	}
}

// PlaceInZones registers one instance in each zone. A zone in capitals gets a critical one.
func PlaceInZones(t *testing.T, s rpc.Caller, service string, zones ...string) {
	t.Helper()
	for _, zone := range zones {
		r := catalog.Registration{
			Node: &catalog.Node{
				Name: "node-" + zone, Address: "10.0.0.1", Locality: &catalog.Locality{Region: "r", Zone: zone},
				Meta: map[string]string{"rack": strings.ToLower(zone)},
			},
			Service: &catalog.Service{Name: service},
		}
		if zone != strings.ToLower(zone) {
			r.Checks = []*catalog.Check{{CheckID: service, ServiceID: service, Status: catalog.Critical}}
		}
		Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: r})
	}
}

// ZonesRoot is the management token of OpenGuarded.
const ZonesRoot = "11111111-2222-3333-4444-555555555555"

const CorpZone = "corp.example."

func SetPolicy(t *testing.T, s rpc.Caller, id, rules string) (*rpc.ACLPolicyReply, error) {
	in := &rpc.ACLPolicySetRequest{Set: acl.Policy{ID: id, Name: "p", Rules: rules}}
	in.Token = ZonesRoot
	return rpc.Call(t.Context(), s, rpc.ACLPolicySet, in)
}

func KeyRequest(secret, name string) *rpc.TSIGRequest {
	return &rpc.TSIGRequest{Target: By(secret), Key: dnszone.TSIGKey{Name: name, Zone: "keys.example"}}
}

// ZoneWrite returns a request with the changes of some lines; see zones.Change.
func ZoneWrite(t *testing.T, zone string, lines ...string) *rpc.ZoneApplyRequest {
	in := &rpc.ZoneApplyRequest{Zone: zone}
	for _, line := range lines {
		in.Changes = append(in.Changes, zones.Change(t, line))
	}
	return in
}

// EditZone creates or changes a zone; see zones.Change.
func EditZone(t *testing.T, s rpc.Caller, name string, lines ...string) {
	t.Helper()
	in := &rpc.ZoneApplyRequest{Target: rpc.Target{Token: ZonesRoot}, Zone: name + ".", Create: true}
	for _, line := range lines {
		in.Changes = append(in.Changes, zones.Change(t, line))
	}
	Do(t, s, rpc.ZoneApply, in)
}

func ZoneSums(st *store.Store) (sums []uint64) {
	_, all := st.State().Zones(nil)
	for _, z := range all {
		sums = append(sums, z.Sum())
	}
	return sums
}

func DrainOfZone(secret string) *rpc.DrainRequest {
	return &rpc.DrainRequest{Target: By(secret), Order: catalog.DrainOrder{Zone: "b", For: time.Hour}}
}
