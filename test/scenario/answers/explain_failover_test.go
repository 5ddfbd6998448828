package answers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

func TestExplainNamesTheInstanceThatAnswers(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		want := func(query string, texts ...string) {
			f.Retry(query, func() error {
				reply := f.Insist("fra1", "GET /v1/internal/dns/explain/web.service.consul"+query, "")
				if slices.ContainsFunc(texts, func(text string) bool { return strings.Count(reply, text) != 1 }) {
					return fmt.Errorf("want once each of %q in %s", texts, reply)
				}
				return nil
			})
		}
		want("", "No such service")
		want("?dc=ams", "The name resolves", `"Node":"ams1"`)
		want("?dc=amz", "No such datacenter")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Failover": {"*": {"Datacenters": ["ams"]}}}`)
		want("", "The name resolves", `"Node":"ams1"`, `"Given":true`)
	})
}
