package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestZones(t *testing.T) {
	commandtest.Answering(t, map[string]string{
		"/v1/dns/zones": `[{"Name":"z"}]`,
		"/v1/dns/zones/z/records": `{"Records":[{"Name":"a.z","Type":"A","Data":["10.0.0.1"]},
			{"Name":"h.z","Type":"SSHFP","Data":["4 2 0011"]}]}`,
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	if p.zones(t.Context()); len(p.found) != 1 || !strings.Contains(findings(p.found)[0].Text, "h.z SSHFP: a fingerprint of type 2 needs 64") {
		t.Errorf("zones found %v, want one finding on the length of the SSHFP fingerprint", findings(p.found))
	}
}

func TestSecondaryZones(t *testing.T) {
	zone := func(name, status string) string {
		return fmt.Sprintf(`{"Name":%q,"Source":{"Primaries":["10.0.0.5:53"]},"Copy":{%s}}`, name, status)
	}
	const past = `"Transferred":"1999-01-01T00:00:00Z","Expires":"1999-01-02T00:00:00Z"`
	const future = `"Transferred":"1999-01-01T00:00:00Z","Expires":"9999-01-01T00:00:00Z"`
	commandtest.Answering(t, map[string]string{"/v1/dns/zones": "[" + strings.Join([]string{
		zone("a", `"Error":"refused"`), zone("b", past), zone("c", future+`,"Held":{"ID":"1"},"Error":"accept 1"`),
		zone("d", future+`,"Error":"silent"`), zone("e", future+`,"LeftOut":2`),
	}, ",") + "]"})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.zones(t.Context())
	for _, want := range []string{
		"fault secondary zone a has never been copied", "fault secondary zone b expired at 1999-01-02", "zone c is held: accept 1",
		"fault secondary zone d is not being copied", "ok secondary zone e", "advice secondary zone e omits records",
	} {
		if !strings.Contains(fmt.Sprint(findings(p.found)), want) {
			t.Errorf("%q is not in %v", want, findings(p.found))
		}
	}
}

func TestZonesAboveTheLimitsOfBIND(t *testing.T) {
	var data []string
	for n := range 101 {
		data = append(data, fmt.Sprintf(`"10.0.0.%d"`, n))
	}
	const records = `{"Records":[{"Name":"pool.%s","Type":"A","Data":[%s]}]}`
	commandtest.Answering(t, map[string]string{
		"/v1/dns/zones":           `[{"Name":"y"},{"Name":"z","Transfer":{"Allow":["192.0.2.1/32"]}}]`,
		"/v1/dns/zones/y/records": fmt.Sprintf(records, "y", strings.Join(data, ",")),
		"/v1/dns/zones/z/records": fmt.Sprintf(records, "z", strings.Join(data, ",")),
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	if p.zones(t.Context()); len(p.found) != 1 || !strings.Contains(findings(p.found)[0].Text, "pool.z A has 101 records") {
		t.Errorf("zones found %v, want one finding on the 101 records of pool.z", findings(p.found))
	}
}

func TestZoneWithDSRecord(t *testing.T) {
	for _, c := range []struct{ settings, explanation, want string }{
		{"", `{"Answer":";; ANSWER SECTION:\nz. 60 IN DS 1 13 2 00\n"}`, "the parent of DNS zone z has a DS record"},
		{"", `{"Status":"SERVFAIL"}`, "could not look up the DS record"},
		{"", `{"Answer":";z. IN DS\n. 60 IN SOA a. b. 1 1 1 1 1\n"}`, "[]"},
		{"", `{"Answer":"z. 60 IN CNAME y.\ny. 60 IN DS 1 13 2 00\n"}`, "[]"},
		{`,"Forward":{"Servers":["127.0.0.1"]}`, `{"Answer":"z. 60 IN DS 1 13 2 00\n"}`, "[]"},
	} {
		commandtest.Answering(t, map[string]string{
			"/v1/dns/zones": `[{"Name":"z"` + c.settings + `}]`, "/v1/dns/zones/z/records": "{}", "/v1/internal/dns/explain/z/DS": c.explanation,
		})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true, self: map[string]map[string]any{}}
		p.zones(t.Context())
		if got := fmt.Sprint(p.found); !strings.Contains(got, c.want) {
			t.Errorf("with %s, zones found %s, want %s", c.explanation, got, c.want)
		}
	}
}
