package answers_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/test/lab"
)

// cachedRead performs the read of one route with ?cached, and returns the number of items in the reply.
type cachedRead func(s *lab.Sites, key string, opts rpc.ReadOptions) (int, rpc.ReadMeta, error)

func cachedRoute[In, Out any](m rpc.Method[In, Out], in In, count func(*Out) int) cachedRead {
	return func(s *lab.Sites, key string, opts rpc.ReadOptions) (int, rpc.ReadMeta, error) {
		opts.Cached = true
		*rpc.ReadOf(&in) = opts
		out, err := rpc.Call(s.T.Context(), s.Nodes[key].Caller, m, &in)
		if err != nil {
			return 0, rpc.ReadMeta{}, err
		}
		return count(out), *rpc.MetaOf(out), nil
	}
}

func cachedRoutes() map[string]cachedRead {
	instances := func(out *rpc.InstancesReply) int { return len(out.Instances) }
	return map[string]cachedRead{
		"catalog/datacenters": cachedRoute(rpc.CatalogDatacenters, rpc.DatacentersRequest{},
			func(out *rpc.DatacentersReply) int { return len(out.Datacenters) }),
		"catalog/services": cachedRoute(rpc.CatalogServices, rpc.ServicesRequest{}, func(out *rpc.ServicesReply) int { return len(out.Services) }),
		"catalog/service":  cachedRoute(rpc.CatalogService, rpc.ServiceRequest{Service: "web"}, instances),
		"catalog/connect":  cachedRoute(rpc.CatalogService, rpc.ServiceRequest{Service: "web", Connect: true}, instances),
		"health/service":   cachedRoute(rpc.HealthService, rpc.ServiceRequest{Service: "web"}, instances),
		"health/missing":   cachedRoute(rpc.HealthService, rpc.ServiceRequest{Service: "missing"}, instances),
		"health/connect":   cachedRoute(rpc.HealthService, rpc.ServiceRequest{Service: "web", Connect: true}, instances),
		"query/execute": cachedRoute(rpc.QueryExecute, rpc.QueryExecuteRequest{Query: "q"},
			func(out *rpc.QueryExecuteReply) int { return len(out.Instances) }),
	}
}

func readAs(token string) rpc.ReadOptions { return rpc.ReadOptions{Target: rpc.Target{Token: token}} }

// TestCachedReadsOutliveServers checks each cached route after the server has died. The agent 1c2 has the down policy "deny".
func TestCachedReadsOutliveServers(t *testing.T) {
	hcl := func(key string) string {
		if key == "1c2" {
			return lab.Denying(lab.RootToken, true) + "\n" + `acl { down_policy = "deny" }`
		}
		return lab.Denying(lab.RootToken, true)
	}
	lab.WithSites(t, "1s1 1c1 1c2", hcl, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Prepare("1s1", "q", query.Service{Service: "web"})
		reader := acl.Policy{Name: "reader", Rules: `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`}
		own, deleted, unused := s.TokenWith("1s1", reader), s.Manager("1s1", "deleted", false), s.Manager("1s1", "unused", false)
		routes := cachedRoutes()
		want := map[string]int{}
		for route, read := range routes {
			for _, key := range []string{"1s1", "1c1", "1c2"} {
				for _, token := range []string{own.SecretID, deleted.SecretID, lab.RootToken} {
					n, meta, err := read(s, key, readAs(token))
					mayBePushed := strings.HasPrefix(route, "health/") && token == lab.RootToken // the other tokens have subscribed
					if err != nil || (!mayBePushed && meta.FromMemory != (key == "1s1")) {
						t.Errorf("the first read of %s at %s: from memory %v, %v", route, key, meta.FromMemory, err)
					}
					want[route] = n
				}
			}
		}
		s.Revoke("1s1", deleted)
		time.Sleep(time.Minute) // the cached tokens expire
		if _, err := s.Nodes["1c1"].Guard.Principal(s.T.Context(), deleted.SecretID); err == nil {
			t.Error("the deleted token is still valid")
		}
		s.Down("1s1")
		for _, pause := range []time.Duration{5 * time.Second, 2 * time.Minute} {
			time.Sleep(pause) // the replies age
			for route, read := range routes {
				for _, token := range []string{own.SecretID, lab.RootToken} { // the second is the DNS token
					began := time.Now()
					n, meta, err := read(s, "1c1", readAs(token))
					if took := time.Since(began); err != nil || n != want[route] || !meta.FromMemory || meta.Age < pause || took > time.Second {
						t.Errorf("%s after %s: %d items, %+v, %v, in %s; want %d items from memory", route, pause, n, meta, err, took, want[route])
					}
				}
			}
		}
		for route, read := range routes {
			for _, token := range []string{deleted.SecretID, unused.SecretID, ""} {
				if _, _, err := read(s, "1c1", readAs(token)); err == nil {
					t.Errorf("%s succeeds with the token %q", route, token)
				}
			}
			for _, token := range []string{own.SecretID, lab.RootToken} {
				if _, _, err := read(s, "1c2", readAs(token)); !errors.Is(err, fault.DownPolicy) {
					t.Errorf("%s under the down policy deny: %v, want a denial", route, err)
				}
			}
		}
	})
}

// TestCachedReadsOfLostDatacenter checks that servers and client agents repeat the replies of a datacenter that is cut off.
func TestCachedReadsOfLostDatacenter(t *testing.T) {
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		s.Place("2s1", "web", "10.2.0.1")
		read, remote := cachedRoutes()["health/service"], rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}}
		reads := func(connected bool) lab.Look {
			return s.Each("1s1 1c1", func(n *lab.Node) error {
				if count, meta, err := read(s, n.Key, remote); err != nil || count != 1 || meta.KnownLeader != connected || !(connected || meta.FromMemory) {
					return fmt.Errorf("%d instances, %+v, %v; want 1, and a known leader only if connected is %t", count, meta, err, connected)
				}
				return nil
			})
		}
		s.Now("connected", reads(true))
		s.Sever("1", "2")
		time.Sleep(steer.StaleAfter) // until then, the views confirm the reply
		s.Now("just cut off", reads(false))
		time.Sleep(2 * longOutage)
		s.Now("cut off", reads(false))
		s.Mend("1", "2")
		s.Eventually(2*time.Minute, "connected again", reads(true))
	})
}
