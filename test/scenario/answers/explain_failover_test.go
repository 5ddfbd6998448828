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
		want("?dc=ams", "The name resolves", `"Node":"ams1"`)
		want("", "No such service", "is registered in ams", `"Near":["web.service.ams.consul"`)
		if reply := f.Insist("fra1", "GET /v1/internal/dns/explain/web.service.ams", ""); !strings.Contains(reply, `"Near":["web.service.ams.consul"`) {
			f.T.Errorf("the suggestion for a name without its domain lacks the datacenter: %s", reply)
		}
		want("?dc=amz", "No such datacenter")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "service-resolver", "Name": "web", "Failover": {"*": {"Datacenters": ["ams"]}}}`)
		want("", "has failed over", "The answer comes from web in ams", `"Node":"ams1"`, `"Given":true`)
		f.Insist("fra1", "DELETE /v1/config/service-resolver/web", "")
		want("", "No such service")
		f.Insist("fra1", "PUT /v1/config", `{"Kind": "traffic-policy", "Name": "web", "Failover": ["ams"]}`)
		want("", "has failed over", "The answer comes from web in ams")
		want("?dc=ams", `"The name resolves"`)
		f.Insist("ams1", "PUT /v1/drain", `{"WholeDatacenter": true, "For": "1h"}`)
		want("", "The answer contains drained instances")
		reply := f.Insist("fra1", "GET /v1/internal/dns/explain/web.ams.service.consul", "")
		if !strings.Contains(reply, `"Near":["web.service.ams.consul"`) {
			f.T.Errorf("a datacenter in the wrong place gets no suggestion: %s", reply)
		}
	})
}
