package upgrade_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestRollingUpgradeReplication checks the objects that a release sends only to callers that ask for them, with each release as the
// primary. They are written through the secondary.
func TestRollingUpgradeReplication(t *testing.T) {
	former, newer := formerBinary(t), harness.Binary(t)
	for name, bins := range map[string][2]string{"former primary": {former, newer}, "former secondary": {newer, former}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const hcl = `-hcl=primary_datacenter = "dc1"`
			primary := lab.Spawn(t, bins[0], harness.Loopback(t), t.TempDir(), hcl)
			primary.AwaitLeader(t)
			secondary := lab.Spawn(t, bins[1], harness.Loopback(t), t.TempDir(), hcl, "-datacenter=dc2", "-retry-join-wan="+primary.Addr)
			outside := harness.Loopback(t)
			objects := []struct{ write, body, path, want string }{
				{"/v1/config", `{"Kind":"traffic-policy","Name":"*","Failover":["dc2"],"Everywhere":true}`, "/v1/config/traffic-policy/*", "Everywhere"},
				{"/v1/config", `{"Kind":"traffic-policy","Name":"web","LastResort":"critical","LastResortBelow":30}`,
					"/v1/config/traffic-policy/web", "LastResortBelow"},
				{"/v1/config", `{"Kind":"client-networks","Name":"global","Networks":[{"CIDR":"10.2.0.0/16","WAN":true}]}`,
					"/v1/config/client-networks/global", "10.2.0.0/16"},
				{"/v1/dns/zones/ad.example", fmt.Sprintf(`{"Forward":{"Servers":[%q]}}`, outside), "/v1/dns/zones/ad.example", outside},
			}
			for _, o := range objects {
				insistPut(t, secondary.Agent, o.write, o.body)
			}
			for _, o := range objects {
				awaitText(t, secondary.Agent, o.path+"?stale", o.want)
				if _, err := primary.Call(t.Context(), http.MethodDelete, o.path, ""); err != nil {
					t.Fatal(err)
				}
				awaitText(t, secondary.Agent, o.path+"?stale", http.StatusText(http.StatusNotFound))
			}
		})
	}
}

// awaitText waits until the reply to a GET request, or its error, contains want.
func awaitText(t *testing.T, at *harness.Agent, path, want string) {
	t.Helper()
	harness.Eventually(t, fmt.Sprintf("%q in %s", want, path), func(ctx context.Context) error {
		if got := fmt.Sprint(at.Call(ctx, http.MethodGet, path, "")); !strings.Contains(got, want) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}
