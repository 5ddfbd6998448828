package enrolment_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/httpapi/situation"
	"consul.internal/model/dnszone"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

const explainPath = "GET /v1/internal/dns/explain/"

func registerExternal(f *lab.Fleet, at string, services int) {
	for i := range services {
		f.Insist(at, "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "east", "Address": "10.9.0.1", "Service": {"Service": "Svc%d"}}`, i))
	}
}

func TestStatusOfRemovedServices(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		registerExternal(f, "app1", 12)
		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "east", "ServiceID": "Svc3"}`)
		wantStatus(f, "app2", "", situation.Healthy)
		wantStatusAs(f, "app2", f.Root, "/name/svc3", situation.Down, "service svc3 was removed at", "by the token")
		wantText(f, "app2", f.Root, explainPath+"svc3.service.consul", "service svc3 was removed at")
		if body, _ := f.Request("app2", "", "GET "+situation.NamePath+"svc3", ""); strings.Contains(body, "removed") {
			f.T.Errorf("a stranger sees the removal: %s", body)
		}

		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		wantStatusAs(f, "app2", f.Root, "", situation.Degraded, "12 services were removed", "by the token", "svc3",
			"Instances that were registered with an agent", "snapshot restore -only=external-services")
		wantStatus(f, "app2", "", situation.Degraded, "by a token;")
		registerExternal(f, "app1", 7)
		wantStatus(f, "app2", "", situation.Healthy)
	})
}

func TestStatusOfEmptiedZone(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		write := func(verb, kind, data string) {
			var changes []string
			for i := range 12 {
				changes = append(changes, fmt.Sprintf(`{"Verb": %q, "Name": "h%d.corp.example", "Type": %q, "Data": %s}`, verb, i, kind, data))
			}
			f.Insist("app1", "PUT /v1/dns/records", `{"Changes": [`+strings.Join(changes, ",")+`]}`)
			time.Sleep(time.Second) // -since tells the writes apart by their second
		}
		f.Insist("app1", "PUT /v1/dns/zones/corp.example", `{}`)
		write("set", "A", `["10.0.0.1"]`)
		write("set", "AAAA", `["fd00::1"]`)
		began := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "A", "null")
		wantStatus(f, "app2", "", situation.Healthy)
		write("delete", "AAAA", "null")
		wantStatusAs(f, "app2", f.Root, "", situation.Degraded, "12 names of the DNS zone corp.example were removed",
			"also reverts the records that the same author has added", `"Next":"consul undo -zone=corp.example -token-id=`, " -since="+began)
		wantStatus(f, "app2", "", situation.Degraded, "acl:read")
		wantStatusAs(f, "app2", f.Root, "/name/H3.corp.example", situation.Down, "record of h3.corp.example was removed at")
		wantText(f, "app2", f.Root, explainPath+"h3.corp.example", "record of h3.corp.example was removed at")

		enrolWithUI(f, "ui")
		wantText(f, "ui", f.Root, "GET /ui/fra/overview", " -since="+began)

		operator := createPolicyToken(f, `operator = "read"`)
		for _, line := range []string{"GET " + situation.Path, "GET " + situation.NamePath + "h3.corp.example"} {
			if body, _ := f.Request("app2", operator, line, ""); strings.Contains(body, "zone corp.example") || strings.Contains(body, "record of") {
				f.T.Errorf("%s shows a zone that the token may not read: %s", line, body)
			}
		}
		wantStatusAs(f, "app2", operator, "", situation.Degraded, "12 names of a DNS zone were removed")

		f.Insist("app1", "DELETE /v1/dns/zones/corp.example", "")
		wantStatusAs(f, "app2", f.Root, "", situation.Healthy, "were deleted within the last hour")
	})
}

func createPolicyToken(f *lab.Fleet, rules string) (secret string) {
	f.Insist("app1", "PUT /v1/acl/policy", fmt.Sprintf(`{"Name": "few-rights", "Rules": %q}`, rules))
	return f.CreateToken("fra", `"Policies": [{"Name": "few-rights"}]`).SecretID
}

func TestMassRemovalOutlastsLeader(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("app1", trust.Client, "fra")
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 30*time.Second)
		registerExternal(f, "app1", 12)
		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		wantStatus(f, "app1", "", situation.Degraded, "12 services were removed", "by a token")
		f.Insist("app1", "POST /v1/operator/raft/transfer-leader", "")
		wantStatus(f, "app1", "", situation.Degraded, "12 services were removed", "by an unknown author")
	})
}

func TestMassRemovalOutlastsRestarts(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("app1", trust.Client, "fra")
		registerExternal(f, "app1", 12)
		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "east"}`)
		outlastsRestart := func(server string, reports ...lab.Look) {
			f.T.Helper()
			restart(f, server, func(*trust.Identity) {})
			f.Settle()
			f.Retry("the report after the restart of "+server, lab.All(reports...))
			f.Consistently(30*time.Second, "the report after the restart of "+server, every(5*time.Second, reports...))
		}
		outlastsRestart("fra1", statusIs(f, "app1", f.Root, "", situation.Degraded, "12 services were removed", "by the token"))

		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		awaitVoters(f, 30*time.Second)
		for _, server := range []string{"fra1", "fra2", "fra3"} {
			outlastsRestart(server,
				statusIs(f, "app1", f.Identity("app1").Secrets().ReadOnly, "", situation.Degraded, "12 services were removed"),
				statusIs(f, "app1", f.Root, "/name/svc3", situation.Down, "service svc3 was removed at"))
		}
		registerExternal(f, "app1", 7)
		wantStatus(f, "app1", "", situation.Healthy)
	})
}

// refreshEachMinute shortens the refresh interval in the replies of a primary.
func refreshEachMinute(_ *dns.Msg, messages []*dns.Msg) []*dns.Msg {
	for _, m := range messages {
		for _, rr := range m.Answer {
			if soa, ok := rr.(*dns.SOA); ok {
				soa.Refresh = 60
			}
		}
	}
	return messages
}

// TestMassRemovalInCopiedZone lets the primary of a secondary zone lose its names. No undo can repair a copy.
func TestMassRemovalInCopiedZone(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		const apex, at = "corp.example.", "192.0.2.5"
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		var records []string
		for i := range 12 {
			records = append(records, fmt.Sprintf("h%d A 10.0.0.1", i))
		}
		l, err := f.Net.Host(at).Listen(f.T.Context(), at+":53")
		harness.Must(f.T, err)
		p := zones.NewPrimary(f.T, apex, nil, 1, records...)
		p.Alter(refreshEachMinute)
		p.Serve(l)
		_, err = rpc.Call(f.T.Context(), f.Nodes["fra1"].Caller, rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: rpc.Target{Token: f.Root}, Zone: apex, Create: true,
			Settings: &dnszone.Settings{Source: dnszone.Source{Primaries: []string{at}}},
		})
		harness.Must(f.T, err)
		f.Eventually(10*time.Second, "ams copies the zone", replies(f, "ams1", f.Root, "GET /v1/dns/zones/corp.example/records", "h11"))
		f.Settle()
		p.Set(2, records[0])
		time.Sleep(time.Minute) // the refresh interval
		wantStatusAs(f, "fra1", f.Root, "", situation.Degraded, "11 names of the DNS zone", "restore the records on its primary")
		wantStatusAs(f, "ams1", f.Root, "", situation.Degraded, "11 names of the DNS zone", "in the primary datacenter fra")
		p.Set(3, records...)
		time.Sleep(time.Minute) // the refresh interval
		wantStatusAs(f, "fra1", f.Root, "", situation.Healthy)
		wantStatusAs(f, "ams1", f.Root, "", situation.Healthy)
	})
}

func TestStatusOfRemovedServiceWithNameOfNode(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		f.Insist("app1", "PUT /v1/catalog/register", `{"Node": "s2", "Address": "10.9.0.1", "Service": {"Service": "s2"}}`)
		f.Insist("app1", "PUT /v1/catalog/deregister", `{"Node": "s2", "ServiceID": "s2"}`)
		wantStatusAs(f, "app2", f.Root, "/name/s2", situation.Down, `"Node":true`, "service s2 was removed at")
		wantStatusAs(f, "app2", f.Root, "/name/s2.node.consul", situation.Healthy, `"Node":true`)
		wantStatusAs(f, "app2", createPolicyToken(f, `node_prefix "" { policy = "read" }`), "/name/s2", situation.Unknown, `"Node":true`)
	})
}

// TestStatusRepairsOriginalNamesFirst has an author delete a zone's names, and then add and delete more names of its own. An undo
// that aimed at the most names would restore only those, and end the report.
func TestStatusRepairsOriginalNamesFirst(t *testing.T) {
	withStatusFleet(t, func(f *lab.Fleet) {
		write := func(verb, data string, from, to int) {
			var changes []string
			for i := from; i <= to; i++ {
				changes = append(changes, fmt.Sprintf(`{"Verb": %q, "Name": "h%d.corp.example", "Type": "A", "Data": %s}`, verb, i, data))
			}
			f.Insist("app1", "PUT /v1/dns/records", `{"Changes": [`+strings.Join(changes, ",")+`]}`)
			time.Sleep(2 * time.Second) // -since tells the writes apart by their second
		}
		f.Insist("app1", "PUT /v1/dns/zones/corp.example", `{}`)
		write("set", `["10.0.0.1"]`, 1, 10)
		first := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "null", 1, 10)
		write("set", `["10.0.0.1"]`, 11, 40)
		second := time.Now().UTC().Format("2006-01-02T15:04:05")
		write("delete", "null", 11, 40)
		wantStatusAs(f, "app2", f.Root, "", situation.Degraded, "40 names of the DNS zone", " -since="+first)
		write("set", `["10.0.0.1"]`, 1, 10)
		wantStatusAs(f, "app2", f.Root, "", situation.Degraded, "40 names of the DNS zone", " -since="+second)
	})
}
