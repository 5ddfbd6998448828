package httpapi

import (
	"strings"
	"testing"
)

// TestForeignTenancyIsRefused checks that requests for another namespace are rejected, on
// all methods and paths.
func TestForeignTenancyIsRefused(t *testing.T) {
	s := newTestServer(t, &fakeCaller{}, nil)
	for _, tt := range []struct{ method, path, header, want string }{
		{"DELETE", "/v1/kv/app?recurse=&ns=team-a", "", `Invalid query parameter: "ns" - Namespaces are a Consul Enterprise feature`},
		{"GET", "/v1/kv/app?recurse=&ns=team-a", "", `Invalid query parameter: "ns" - `},
		{"PUT", "/v1/agent/service/register?ns=default&ns=b", "", `Invalid query parameter: "ns" - `},
		{"GET", "/v1/catalog/nodes?partition=p", "", `Invalid query parameter: "partition" - Partitions are a Consul Enterprise feature`},
		{"GET", "/v1/health/service/web?peer=cluster-02", "", `Invalid query parameter: "peer" - `},
		{"GET", "/v1/health/service/web?sameness-group=g", "", `Invalid query parameter: "sameness-group" - `},
		{"PUT", "/v1/session/create", "X-Consul-Namespace", `Invalid header: "X-Consul-Namespace" - `},
		{"GET", "/v1/agent/self", "X-Consul-Partition", `Invalid header: "X-Consul-Partition" - `},
	} {
		r := do(s, tt.method, tt.path, "", tt.header, "team-a")
		if got := text(t, r); r.StatusCode != 400 || !strings.Contains(got, tt.want) {
			t.Errorf("%s %s = %d %s, want 400 with %q", tt.method, tt.path, r.StatusCode, got, tt.want)
		}
	}
	for _, path := range []string{"/v1/status/leader?ns=&partition=default", "/v1/status/leader?ns=Default&peer=&sameness-group="} {
		if r := do(s, "GET", path, "", "X-Consul-Namespace", "default"); r.StatusCode == 400 {
			t.Errorf("GET %s = 400 %s, want the default tenancy to be accepted", path, text(t, r))
		}
	}
}
