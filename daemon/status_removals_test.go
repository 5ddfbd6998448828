package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/httpapi/situation"
	"consul.internal/model/dnszone"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/zones"
)

const explainPath = "GET /v1/internal/dns/explain/"

func (f *fleet) registerExternal(at string, services int) {
	for i := range services {
		f.must(at, "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "east", "Address": "10.9.0.1", "Service": {"Service": "Svc%d"}}`, i))
	}
}

func TestStatusOfRemovedServices(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.registerExternal("app1", 12)
		f.must("app1", "PUT /v1/catalog/deregister", `{"Node": "east", "ServiceID": "Svc3"}`)
		f.wantStatus("app2", "", situation.Healthy)
		f.wantStatusAs("app2", f.root, "/name/svc3", situation.Down, "service svc3 was removed at", "by the token")
		f.wantText("app2", f.root, explainPath+"svc3.service.consul", "service svc3 was removed at")
		if body, _ := f.request("app2", "", "GET "+situation.NamePath+"svc3", ""); strings.Contains(body, "removed") {
			t.Errorf("a stranger sees the removal: %s", body)
		}

		f.must("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		f.wantStatusAs("app2", f.root, "", situation.Degraded, "12 services were removed", "by the token", "svc3",
			"Instances that were registered with an agent", "snapshot restore -only=external-services")
		f.wantStatus("app2", "", situation.Degraded, "by a token;")
		f.registerExternal("app1", 7)
		f.wantStatus("app2", "", situation.Healthy)
	})
}

func TestStatusOfEmptiedZone(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		write := func(verb, kind, data string) {
			var changes []string
			for i := range 12 {
				changes = append(changes, fmt.Sprintf(`{"Verb": %q, "Name": "h%d.corp.example", "Type": %q, "Data": %s}`, verb, i, kind, data))
			}
			f.must("app1", "PUT /v1/dns/records", `{"Changes": [`+strings.Join(changes, ",")+`]}`)
			f.wait(time.Second)
		}
		f.must("app1", "PUT /v1/dns/zones/corp.example", `{}`)
		write("set", "A", `["10.0.0.1"]`)
		write("set", "AAAA", `["fd00::1"]`)
		began := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "A", "null")
		f.wantStatus("app2", "", situation.Healthy)
		write("delete", "AAAA", "null")
		f.wantStatusAs("app2", f.root, "", situation.Degraded, "12 names of the DNS zone corp.example were removed",
			"also reverts the records that the same author has added", `"Next":"consul undo -zone=corp.example -token-id=`, " -since="+began)
		f.wantStatus("app2", "", situation.Degraded, "acl:read")
		f.wantStatusAs("app2", f.root, "/name/H3.corp.example", situation.Down, "record of h3.corp.example was removed at")
		f.wantText("app2", f.root, explainPath+"h3.corp.example", "record of h3.corp.example was removed at")

		f.enrolWithUI("ui")
		f.wantText("ui", f.root, "GET /ui/fra/overview", " -since="+began)

		operator := f.createPolicyToken(`operator = "read"`)
		for _, line := range []string{"GET " + situation.Path, "GET " + situation.NamePath + "h3.corp.example"} {
			if body, _ := f.request("app2", operator, line, ""); strings.Contains(body, "zone corp.example") || strings.Contains(body, "record of") {
				t.Errorf("%s shows a zone that the token may not read: %s", line, body)
			}
		}
		f.wantStatusAs("app2", operator, "", situation.Degraded, "12 names of a DNS zone were removed")

		f.must("app1", "DELETE /v1/dns/zones/corp.example", "")
		f.wantStatusAs("app2", f.root, "", situation.Healthy, "were deleted within the last hour")
	})
}

func (f *fleet) createPolicyToken(rules string) (secret string) {
	f.must("app1", "PUT /v1/acl/policy", fmt.Sprintf(`{"Name": "few-rights", "Rules": %q}`, rules))
	return f.createToken("fra", `"Policies": [{"Name": "few-rights"}]`).SecretID
}

func TestMassRemovalOutlastsLeader(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("app1", trust.Client, "fra")
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(30 * time.Second)
		f.registerExternal("app1", 12)
		f.must("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		f.wantStatus("app1", "", situation.Degraded, "12 services were removed", "by a token")
		f.must("app1", "POST /v1/operator/raft/transfer-leader", "")
		f.wantStatus("app1", "", situation.Degraded, "12 services were removed", "by an unknown author")
	})
}

func TestMassRemovalOutlastsRestarts(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		f.enrol("app1", trust.Client, "fra")
		f.registerExternal("app1", 12)
		f.must("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		f.restart("fra1", func(*trust.Identity) {})
		f.wait(30 * time.Second)
		f.wantStatusAs("app1", f.root, "", situation.Degraded, "12 services were removed", "by the token")

		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wait(30 * time.Second)
		for _, server := range []string{"fra1", "fra2", "fra3"} {
			f.restart(server, func(*trust.Identity) {})
			f.wait(30 * time.Second)
			f.wantStatus("app1", "", situation.Degraded, "12 services were removed")
			f.wantStatusAs("app1", f.root, "/name/svc3", situation.Down, "service svc3 was removed at")
		}
		f.registerExternal("app1", 7)
		f.wantStatus("app1", "", situation.Healthy)
	})
}

// TestMassRemovalInCopiedZone lets the primary of a secondary zone lose its names. No undo can repair a copy.
func TestMassRemovalInCopiedZone(t *testing.T) {
	t.Parallel()
	withFleet(t, func(f *fleet) {
		const apex, at = "corp.example.", "192.0.2.5"
		f.enrol("ams1", trust.NewDatacenter, "ams")
		var records []string
		for i := range 12 {
			records = append(records, fmt.Sprintf("h%d A 10.0.0.1", i))
		}
		l, err := f.net.Host(at).Listen(f.t.Context(), at+":53")
		mustSucceed(f.t, err)
		p := zones.NewPrimary(f.t, apex, nil, 1, records...)
		p.Serve(l)
		_, err = rpc.Call(f.t.Context(), f.nodes["fra1"].d.Caller(), rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: rpc.Target{Token: f.root}, Zone: apex, Create: true,
			Settings: &dnszone.Settings{Source: dnszone.Source{Primaries: []string{at}}},
		})
		mustSucceed(f.t, err)
		f.wait(10 * time.Second)
		p.Set(2, records[0])
		f.wait(11 * time.Minute)
		f.wantStatusAs("fra1", f.root, "", situation.Degraded, "11 names of the DNS zone", "restore the records on its primary")
		f.wantStatusAs("ams1", f.root, "", situation.Degraded, "11 names of the DNS zone", "in the primary datacenter fra")
		p.Set(3, records...)
		f.wait(11 * time.Minute)
		f.wantStatusAs("fra1", f.root, "", situation.Healthy)
		f.wantStatusAs("ams1", f.root, "", situation.Healthy)
	})
}

func TestStatusOfRemovedServiceWithNameOfNode(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		f.must("app1", "PUT /v1/catalog/register", `{"Node": "s2", "Address": "10.9.0.1", "Service": {"Service": "s2"}}`)
		f.must("app1", "PUT /v1/catalog/deregister", `{"Node": "s2", "ServiceID": "s2"}`)
		f.wantStatusAs("app2", f.root, "/name/s2", situation.Down, `"Node":true`, "service s2 was removed at")
		f.wantStatusAs("app2", f.root, "/name/s2.node.consul", situation.Healthy, `"Node":true`)
		f.wantStatusAs("app2", f.createPolicyToken(`node_prefix "" { policy = "read" }`), "/name/s2", situation.Unknown, `"Node":true`)
	})
}

// TestStatusRepairsOriginalNamesFirst has an author delete a zone's names, and then add and delete more names of its own. An undo
// that aimed at the most names would restore only those, and end the report.
func TestStatusRepairsOriginalNamesFirst(t *testing.T) {
	withStatusFleet(t, func(f *fleet) {
		write := func(verb, data string, from, to int) {
			var changes []string
			for i := from; i <= to; i++ {
				changes = append(changes, fmt.Sprintf(`{"Verb": %q, "Name": "h%d.corp.example", "Type": "A", "Data": %s}`, verb, i, data))
			}
			f.must("app1", "PUT /v1/dns/records", `{"Changes": [`+strings.Join(changes, ",")+`]}`)
			f.wait(2 * time.Second)
		}
		f.must("app1", "PUT /v1/dns/zones/corp.example", `{}`)
		write("set", `["10.0.0.1"]`, 1, 10)
		first := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "null", 1, 10)
		write("set", `["10.0.0.1"]`, 11, 40)
		second := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "null", 11, 40)
		f.wantStatusAs("app2", f.root, "", situation.Degraded, "40 names of the DNS zone", " -since="+first)
		write("set", `["10.0.0.1"]`, 1, 10)
		f.wantStatusAs("app2", f.root, "", situation.Degraded, "40 names of the DNS zone", " -since="+second)
	})
}
