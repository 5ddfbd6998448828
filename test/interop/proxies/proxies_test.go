//go:build interop

package proxies

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const (
	port      = "8510"
	readToken = "22222222-2222-4222-8222-222222222222" // global and read-only
	limit     = 3 * time.Second                        // for following a change, after the client's own poll

	// Each backend replies with its address.
	stable, canary, remote = "127.0.9.1", "127.0.9.2", "127.0.9.3"
)

// federation is dc1 with a server and a client agent, and dc2 with a server.
type federation struct {
	*testing.T
	server, agent, dc2 *harness.Agent
	running            []*harness.Process // Traefik and Python
}

// federate starts a federation. The client agent and dc2 get the further settings.
func federate(t *testing.T, settings ...string) *federation {
	hcl := strings.Join(settings, "\n")
	for _, address := range []string{stable, canary, remote} {
		reply := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, address) })
		s := &httptest.Server{Listener: harness.Good(net.Listen("tcp", address+":9000"))(t), Config: &http.Server{Handler: reply}}
		s.Start()
		t.Cleanup(s.Close)
	}
	f := &federation{T: t, server: lab.Init(t, "server")}
	lab.Consul(t, f.server, "acl", "policy", "create", "-name=proxy",
		`-rules=service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } agent_prefix "" { policy = "read" }`)
	lab.Consul(t, f.server, "acl", "token", "create", "-policy-name=proxy", "-secret="+readToken)
	f.agent = lab.Enroll(t, f.server, "worker", "ports { http_steered = "+port+" }\n"+hcl)
	f.dc2 = lab.Enroll(t, f.server, "worker", hcl, "-new-datacenter=dc2") // TestTraefikTraps needs equal node names.
	lab.Consul(t, f.agent, "catalog", "nodes", "-datacenter=dc2")
	lab.Put(t, f.server, "/v1/config", fmt.Sprintf(`{"Kind": "service-resolver", "Name": "web",
		"Failover": {"*": {"Datacenters": ["dc2"]}},
		"Subsets": {"stable": {"Filter": "Service.Address == \"%s\""}, "canary": {"Filter": "Service.Address == \"%s\""}}}`,
		stable, canary))
	return f
}

func (f *federation) register(at *harness.Agent, name, address string, check *api.AgentServiceCheck, tags ...string) {
	service := api.AgentServiceRegistration{Name: name, Address: address, Port: 9000, Check: check, Tags: tags}
	lab.Put(f.T, at, "/v1/agent/service/register", string(harness.Good(json.Marshal(service))(f.T)))
}

// inDC1 sends a request to both agents of dc1.
func (f *federation) inDC1(path string) {
	lab.Put(f.T, f.agent, path, "")
	lab.Put(f.T, f.server, path, "")
}

func (f *federation) split(legs string) {
	lab.Put(f.T, f.server, "/v1/config", `{"Kind": "traffic-policy", "Name": "web", "Split": [`+legs+`]}`)
}

func (f *federation) canaryGets(weight int) {
	f.split(fmt.Sprintf(`{"Weight": %d, "ServiceSubset": "stable"}, {"Weight": %d, "ServiceSubset": "canary"}`, 100-weight, weight))
}

func (c client) gives(want shares) error {
	got, err := c.look()
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("%s gives %v, want %v", c.name, got, want)
	}
	return nil
}

// await waits for clients that have just started.
func (f *federation) await(what string, want shares, clients ...client) {
	f.Helper()
	began := time.Now()
	for _, c := range clients {
		harness.Eventually(f, what, func(context.Context) error { return c.gives(want) })
		f.Logf("%s: %s is right after %v", what, c.name, time.Since(began).Round(time.Millisecond))
	}
}

// follow checks that the clients follow the preceding change in time.
func (f *federation) follow(what string, want shares, clients ...client) {
	f.Helper()
	began, late := time.Now(), slices.Clone(clients)
	harness.Await(f, what, func() bool {
		late = slices.DeleteFunc(late, func(c client) bool {
			err, took := c.gives(want), time.Since(began).Round(time.Millisecond)
			if took > c.poll+limit {
				f.Fatalf("%s: %s has not followed within %v: %v", what, c.name, c.poll+limit, err)
			}
			if err == nil {
				f.Logf("%s: %s follows after %v", what, c.name, took)
			}
			return err == nil
		})
		return len(late) == 0
	})
}

// TestEvents takes all clients through each kind of steering. Successive steps want different shares, so that a client
// that has stopped following fails.
func TestEvents(t *testing.T) {
	const weightTag = "traefik.http.services.web.loadbalancer.server.weight=1"
	f, even := federate(t), shares{stable: 50, canary: 50}
	check := &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing}
	deploy := func() {
		f.register(f.agent, "web", stable, check, weightTag)
		f.register(f.server, "web", canary, check, weightTag)
	}
	deploy()
	f.register(f.dc2, "web", remote, check, weightTag)
	template := f.nomad(port)
	start := func(job string) []client {
		polling, watching := f.traefik("polling Traefik", time.Second), f.traefik("watching Traefik", 0)
		return []client{polling.host("web"), watching.host("web"), f.python(), rendered(template(job, weightsTemplate))}
	}
	all := start("first")
	f.await("the first routes", even, all...)

	lab.Consul(t, f.server, "drain", "-node=server", "-for=10m", "-yes")
	f.follow("drain", shares{stable: 100}, all...)
	f.monitored(canary)
	var drains []struct{ ID string }
	lab.Must(t, json.Unmarshal([]byte(harness.Good(f.server.Call(t.Context(), http.MethodGet, "/v1/drains", ""))(t)), &drains))
	lab.Consul(t, f.server, "drain", "cancel", drains[0].ID)
	f.follow("cancelled drain", even, all...)

	f.inDC1("/v1/agent/check/fail/service:web")
	f.follow("all checks fail", shares{remote: 100}, all...)
	f.inDC1("/v1/agent/check/pass/service:web")
	f.follow("recovery", even, all...)

	f.inDC1("/v1/agent/service/deregister/web")
	f.follow("no local instance", shares{remote: 100}, all...)
	deploy()
	f.follow("new instances", even, all...)

	f.canaryGets(10)
	f.follow("split", shares{stable: 90, canary: 10}, all...)
	f.canaryGets(0)
	f.follow("rollback", shares{stable: 100}, all...)

	f.server.Kill(t)
	tick := time.Tick(time.Second)
	for range 40 { // longer than acl.token_ttl
		<-tick
		for _, c := range all {
			lab.Must(t, c.gives(shares{stable: 100}))
		}
	}
	for _, p := range f.running {
		p.Kill(t)
	}
	f.await("new clients without a server", shares{stable: 100}, start("second")...)
}

// TestTraefikTraps has the cases in which Traefik would route wrongly, although it gets the right instances.
func TestTraefikTraps(t *testing.T) {
	f := federate(t)
	f.register(f.agent, "web", stable, nil)
	f.register(f.server, "web", canary, nil)
	f.register(f.dc2, "web", remote, nil)
	f.register(f.server, "next", canary, nil, "traefik.http.routers.next.rule=Host(`next`)")
	polling, watching := f.traefik("Traefik with dc=dc1", time.Second, "endpoint.datacenter=dc1"), f.traefik("watching Traefik", 0)
	both := func(host string) []client { return []client{polling.host(host), watching.host(host)} }
	f.await("the first routes", shares{stable: 50, canary: 50}, both("web")...)

	// One Traefik names its own datacenter. The other wakes only if the list or the checks change.
	f.canaryGets(0)
	f.follow("rollback of an instance without checks", shares{stable: 100}, both("web")...)

	// Traefik keys instances by node, service and ID, without the datacenter.
	f.split(`{"Weight": 50, "ServiceSubset": "stable"}, {"Weight": 50, "Datacenter": "dc2"}`)
	f.follow("equal IDs in two datacenters", shares{stable: 50, remote: 50}, both("web")...)

	// Traefik drops a router that the tags of two services define.
	lab.Put(t, f.server, "/v1/config", `{"Kind": "service-resolver", "Name": "old", "Redirect": {"Service": "next"}}`)
	f.register(f.agent, "old", stable, nil, "traefik.enable=true")
	f.follow("redirect", shares{canary: 100}, both("old")...)
	f.follow("target of the redirect", shares{canary: 100}, both("next")...)
	f.split(`{"Weight": 50, "ServiceSubset": "stable"}, {"Weight": 50, "Service": "next"}`)
	f.follow("split to another service", shares{stable: 50, canary: 50}, both("web")...)
	f.follow("target of the split", shares{canary: 100}, both("next")...)
}
