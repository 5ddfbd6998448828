package api_test

import (
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/lab"
)

// TestHarmlessPartsOfWrites has requests of real clients, and their nearest relatives that could lose a limit.
func TestHarmlessPartsOfWrites(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev", "-hcl", `service { name = "web" check { ttl = "1h" } }`)
		const node, checks = `"Node": "n", "Address": "192.0.2.1"`, "agent/checks"
		txn := func(verb string) string {
			return `txn [{"Service": {"Verb": "` + verb + `", "Node": "n", "Service": {"id": "db", "Service": "db", "checkOptions": {"ttl": "9s"}}}}]`
		}
		for _, tt := range []struct{ write, read, want string }{
			{"agent/check/pass/service:web?note=disk+41%", checks, "passing"},
			{"agent/check/fail/service:web?note=db+down;+retrying", checks, "critical"},
			{"agent/check/warn/service:web?note=a&b+90%", checks, "warning"},
			{"agent/service/maintenance/web?enable=true&reason=deploy;v2", checks, "_service_maintenance"},
			{"agent/maintenance?reason=100%&enable=true", checks, "_node_maintenance"},
			{`catalog/register {` + node + `, "Service": {"Name": "db", "Service": "db"}}`, "catalog/node/n", `"db"`},
			{txn("delete"), "catalog/service/db", "[]"},
			{`catalog/deregister {` + node + `, "NodeMeta": {"k": "v"}, "TaggedAddresses": {"lan": "192.0.2.1"}}`, "catalog/node/n", "null"},
		} {
			if got := n.Do("PUT /v1/"+tt.write, nil); got.Status != http.StatusOK || got.Header.Get("X-Consul-Warning") == "" {
				t.Errorf("PUT %s = %v, want 200 with a warning", tt.write, got)
			}
			if got := n.Do("GET /v1/"+tt.read, nil).Body; !strings.Contains(got, tt.want) {
				t.Errorf("after PUT %s, GET %s = %s, want %s", tt.write, tt.read, got, tt.want)
			}
		}
		for _, write := range []string{
			"agent/maintenance?enable=true&reason=a;dry-run", "agent/check/pass/service:web?note=a;token=b", txn("set"),
			`catalog/register {` + node + `, "Service": {"Name": "other", "Service": "db"}}`,
			`catalog/deregister {` + node + `, "Service": {"ID": "db"}}`, `catalog/deregister {` + node + `, "Checks": [{"CheckID": "c"}]}`,
		} {
			if got := n.Do("PUT /v1/"+write, nil); got.Status != http.StatusBadRequest {
				t.Errorf("PUT %s = %v, want 400", write, got)
			}
		}
		const intention = `{"SourceName": "a", "DestinationName": "b", "Action": "allow",
			"CreatedAt": "0001-01-01T00:00:00", "UpdatedAt": "0001-01-01T00:00:00"}`
		for _, write := range []string{"POST /v1/connect/intentions ", "PUT /v1/connect/intentions/exact?source=a&destination=b "} {
			if got := n.Do(write+intention, nil); got.Status != http.StatusOK {
				t.Errorf("%s= %v, want 200", write, got)
			}
		}
	})
}
