package acl_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"consul.internal/internal/warning"
	"consul.internal/test/lab"
)

// shown sends "METHOD PATH BODY", and returns the status, the warnings and the body of the reply as one text.
func shown(t *testing.T, n *lab.Member, token, request string) string {
	t.Helper()
	r := n.Do(strings.Replace(request, " ", " /v1/", 1), http.Header{"X-Consul-Token": {token}})
	if r.Status == 0 {
		t.Fatalf("%s: %s", request, r.Body)
	}
	return fmt.Sprint(r.Status, " ", warning.From(r.Header), " ", r.Body)
}

// TestTextsQuoteOnlyWhatMayBeRead sends each request with a token that may read nothing named "secret", and with one that may.
func TestTextsQuoteOnlyWhatMayBeRead(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := startDenying(t, "-hcl", `acl { tokens { dns = "`+lab.RootToken+`" } }`)
		limited := n.NewToken(t, "limited", `operator = "write" agent_prefix "" { policy = "read" } node "n" { policy = "read" }
		service_prefix "web" { policy = "write" } dns_zone "open.example" { policy = "read" }`).SecretID
		policy := func(name, to string) string {
			return fmt.Sprintf(`PUT config {"Kind":"traffic-policy","Name":%q,"Split":[{"Weight":1,%s}]}`, name, to)
		}
		record := func(zone, name, kind, data string) string {
			return fmt.Sprintf(`PUT dns/zones/%s/records?create {"Changes":[{"Verb":"set","Name":"%s.%[1]s","Type":%[3]q,"Data":[%q]}]}`,
				zone, name, kind, data)
		}
		register := func(service string) string {
			return `PUT catalog/register {"Node":"n","Address":"10.0.0.1","Service":{"Service":"` + service + `"}}`
		}
		for _, request := range []string{
			register("web"), register("secret"),
			`PUT config {"Kind":"service-resolver","Name":"web","Failover":{"*":{"Service":"secret"}}}`,
			`PUT catalog/register {"Node":"n","Address":"10.0.0.1","Service":{"Service":"web6"},"Check":{"Name":"c","ServiceID":"web6"}}`,
			`PUT config {"Kind":"service-resolver","Name":"web6","Failover":{"*":{"Service":"secret"}}}`,
			policy("secret-split", `"Service":"web1","ServiceSubset":"v2"`),
			policy("web2", `"Service":"secret-loop"`), policy("secret-loop", `"Service":"web3"`),
			`PUT config {"Kind":"service-splitter","Name":"secret-splitter","Splits":[{"Weight":100,"Service":"web4"}]}`,
			policy("secret1", `"Service":"secret2"`), policy("secret2", `"Service":"secret3"`),
			policy("secret3", `"Service":"secret4"`), policy("secret4", `"Service":"web5"`),
			record("corp.example", "secret.a", "A", "10.0.0.2"),
			record("corp.example", "secret", "ALIAS", "web.service.consul"), record("corp.example", "note", "TXT", "secret"),
			record("open.example", "note", "CNAME", "note.corp.example."), record("open.example", "web", "CNAME", "web6.service.consul."),
		} {
			if got := shown(t, n, lab.RootToken, request); !strings.HasPrefix(got, "200 ") {
				t.Fatalf("request %s = %s, want 200", request, got)
			}
		}
		const resolver = `PUT config {"Kind":"service-resolver","Name":"web1"}`
		for _, c := range []struct{ before, request, want string }{
			{"", resolver, "200 [a traffic-policy that the token may not read"},
			{resolver, `DELETE config/service-resolver/web1`, "200 [a traffic-policy that the token may not read"},
			{"", policy("web3", `"Service":"web2"`), "a service that the token may not read"},
			{"", `PUT config {"Kind":"service-defaults","Name":"web4","Protocol":"http"}`, "a service that the token may not read"},
			{"", policy("web5", `"Service":"web"`), "at most 4 splits in a row"},
			{"", `PUT drain?dry-run {"WholeDatacenter":true,"Service":"web","For":"1h"}`, "a service that the token may not read in dc1"},
			{`DELETE dns/zones/a.corp.example`, `PUT dns/zones/a.corp.example`, "hides records of a DNS zone above it"},
			{`PUT dns/zones/corp.example {"Transfer":{"Allow":[]}}`, `PUT dns/zones/corp.example {"Transfer":{"Allow":["10.0.0.0/8"]}}`,
				"has records that secondaries do not get"},
			{"", `GET internal/dns/explain?name=note.open.example&type=TXT`, "The answer is left out"},
			{"", `GET internal/dns/explain?name=web.open.example`, "The answer is left out"},
		} {
			for _, token := range []string{limited, lab.RootToken} {
				if c.before != "" {
					shown(t, n, lab.RootToken, c.before)
				}
				got := shown(t, n, token, c.request)
				if strings.Contains(got, "secret") != (token == lab.RootToken) || (token == limited && !strings.Contains(got, c.want)) {
					t.Errorf("%s, limited %v: %s; want %q", c.request, token == limited, got, c.want)
				}
			}
		}
	})
}
