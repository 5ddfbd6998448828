package clustercopy

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// twoDatacenters answers the requests for the primary from a script of its own.
type twoDatacenters struct{ primary, secondary scripted }

func (d twoDatacenters) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Get("dc") == "dc1" {
		return d.primary.RoundTrip(r)
	}
	return d.secondary.RoundTrip(r)
}

func TestAwaitReplica(t *testing.T) {
	const path, old, now = "/v1/config/service-defaults", `200 [{"Name":"a"}]`, `200 [{"Name":"a","Protocol":"http"}]`
	for name, c := range map[string]struct {
		datacenter, answers string
		want                time.Duration
	}{
		"current":     {"dc2", now, 0},
		"behind":      {"dc2", old + "|" + old + "|" + now, 2 * replicaPoll},
		"stopped":     {"dc2", old, replicaWait},
		"the primary": {"dc1", old, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			to := scriptedCluster(nil)
			to.Client.Transport = twoDatacenters{scripted{path: now}, scripted{
				path: c.answers, "/v1/operator/federation/primary": `200 {"Datacenter":"dc1"}`,
				"/v1/catalog/service/consul": `200 [{"Datacenter":"` + c.datacenter + `"}]`,
			}}
			began := time.Now()
			if AwaitReplica(t.Context(), to, "config-entries"); time.Since(began) != c.want {
				t.Errorf("%s: waited %v, want %v", name, time.Since(began), c.want)
			}
		})
	}
}
