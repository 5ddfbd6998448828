//go:build interop

package proxies

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// The tests in this file run one set-up on port 8500 and on the steered port.

// stay checks that clients keep their shares for longer than they need to follow a change.
func (f *federation) stay(what string, want shares, clients ...client) {
	f.Helper()
	tick := time.Tick(limit / 3)
	for range 4 {
		<-tick
		for _, c := range clients {
			if err := c.gives(want); err != nil {
				f.Fatalf("%s: %v", what, err)
			}
		}
	}
}

func TestTraefikKeepsWeightsAndGuards(t *testing.T) {
	const shop, weight = "traefik.http.routers.shop.rule=Host(`shop`)", "traefik.http.services.shop.loadbalancer.server.weight="
	f := federate(t)
	f.register(f.agent, "blue", stable, nil, shop, weight+"9")
	f.register(f.agent, "green", canary, nil, shop, weight+"1")
	f.register(f.agent, "internal", stable, nil, "traefik.enable=false")
	f.register(f.agent, "admin", stable, nil, "traefik.http.routers.admin.rule=Host(`admin`)",
		"traefik.http.routers.admin.middlewares=lock", "traefik.http.middlewares.lock.ipallowlist.sourcerange=192.0.2.0/24")
	for _, name := range []string{"admin", "internal"} {
		lab.Put(t, f.server, "/v1/config", fmt.Sprintf(`{"Kind": "service-resolver", "Name": "old-%s", "Redirect": {"Service": %[1]q}}`, name))
	}
	for _, at := range []string{"8500", port} {
		p := f.traefikAt(at, readToken, "Traefik on port "+at, time.Second)
		f.await("hand-set weights", shares{stable: 90, canary: 10}, p.host("shop"))
		f.stay("hand-set weights", shares{stable: 90, canary: 10}, p.host("shop"))
		for host, want := range map[string]string{"admin": "Forbidden", "internal": "Not Found", "old-admin": "Not Found", "old-internal": "Not Found"} {
			if body, err := get("http://"+p.address, host); err == nil || !strings.HasSuffix(err.Error(), want) {
				t.Errorf("%s for %s: got %q, %v; want %s", p.name, host, body, err, want)
			}
		}
	}
}

func TestTraefikInTheMesh(t *testing.T) {
	const token = "33333333-3333-4333-8333-333333333333"
	f := federate(t, "connect { builtin_proxy = true }")
	lab.Consul(t, f.server, "acl", "token", "create", "-service-identity=traefik", "-secret="+token)
	lab.Consul(t, f.server, "intention", "create", "traefik", "*")
	register := func(at *harness.Agent, name, id, backend string) {
		lab.Put(t, at, "/v1/agent/service/register", fmt.Sprintf(`{"Name": %q, "ID": %q, "Port": 9000, "Meta": {"v": %[2]q},
			"Tags": ["traefik.enable=true", "traefik.consulcatalog.connect=true"],
			"Connect": {"SidecarService": {"Proxy": {"LocalServiceAddress": %[3]q, "Config": {"bind_address": %[4]q}},
				"Checks": [{"CheckID": %[2]q, "TTL": "1h", "Status": "passing"}]}}}`, name, id, backend, at.Addr))
	}
	register(f.agent, "web", "stable", stable)
	register(f.agent, "web", "canary", canary)
	register(f.agent, "next", "next", remote)
	register(f.dc2, "web", "stable", remote)
	lab.Put(t, f.server, "/v1/config", `{"Kind": "service-resolver", "Name": "web", "Failover": {"*": {"Datacenters": ["dc2"]}},
		"Subsets": {"stable": {"Filter": "Service.Meta.v == stable"}, "canary": {"Filter": "Service.Meta.v == canary"}}}`)
	start := func(at, name string, poll time.Duration) client {
		return f.traefikAt(at, token, name, poll, "connectaware=true", "exposedbydefault=false").host("web")
	}
	plain, even := start("8500", "Traefik on port 8500", time.Second), shares{stable: 50, canary: 50}
	polling, watching := start(port, "polling Traefik", time.Second), start(port, "watching Traefik", 0)
	f.await("the first routes", even, plain, polling, watching)

	f.split(`{"Weight": 50}, {"Weight": 50, "Service": "next"}`)
	f.stay("split to another service", even, plain, polling, watching)
	f.split(`{"Weight": 50}, {"Weight": 50, "Datacenter": "dc2"}`)
	f.stay("split over two datacenters", even, plain, polling, watching)
	f.canaryGets(0)
	f.follow("split by subsets", shares{stable: 100}, polling, watching)
	f.stay("split by subsets", even, plain)
	lab.Put(t, f.agent, "/v1/agent/check/fail/stable", "")
	lab.Put(t, f.agent, "/v1/agent/check/fail/canary", "")
	f.follow("failover", shares{remote: 100}, polling, watching)
}

// throughHAProxy waits until a rendered backend has exactly the wanted servers. It then counts the requests through an HAProxy that
// has loaded the file, and returns the file's text.
func (f *federation) throughHAProxy(what, file string, want shares) (text string) {
	f.Helper()
	harness.Eventually(f, what, func(context.Context) error {
		content, err := os.ReadFile(file)
		text = string(content)
		for _, backend := range []string{stable, canary, remote} {
			if strings.Contains(text, backend) != (want[backend] > 0) {
				return fmt.Errorf("the file is %q (%v), want %v", text, err, want)
			}
		}
		return nil
	})
	front := traefik{name: "HAProxy", address: harness.Loopback(f) + ":8080"}
	config := lab.File(f.T, "haproxy.cfg", "defaults\n mode http\n balance roundrobin\n maxconn 100\n timeout connect 5s\n timeout client 5s\n"+
		" timeout server 5s\nfrontend in\n bind "+front.address+"\n default_backend web\n"+text)
	haproxy := lab.Program{Path: "haproxy"}
	harness.Good(haproxy.Try(f.Context(), "-c", "-f", config))(f.T)
	defer haproxy.Serve(f.T, "-db", "-f", config).Kill(f)
	f.await(what, want, front.host("web"))
	return text
}

// TestHAProxyLoadsTemplate uses the template of the guide.
func TestHAProxyLoadsTemplate(t *testing.T) {
	guide := harness.Good(os.ReadFile("../../../docs/guides/proxies.md"))(t)
	template := string(regexp.MustCompile("(?m)^backend web\n[^`]+").Find(guide))
	f, even := federate(t), shares{stable: 50, canary: 50}
	check := &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing}
	f.register(f.agent, "web", stable, check)
	f.register(f.server, "web", canary, check)
	f.register(f.dc2, "web", remote, check)
	var plain string
	t.Run("port 8500", func(t *testing.T) { // ends its Nomad, whose ports are fixed
		f := &federation{T: t, agent: f.agent}
		plain = f.throughHAProxy("the first file", f.nomad("8500")("plain", template), even)
	})
	file := f.nomad(port)("steered", template)
	if got := f.throughHAProxy("the first file", file, even); got != plain {
		t.Errorf("the steered port gives\n%s\nwant that of port 8500:\n%s", got, plain)
	}
	f.inDC1("/v1/agent/check/fail/service:web")
	f.throughHAProxy("failover", file, shares{remote: 100})
	f.split(`{"Weight": 90, "ServiceSubset": "stable"}, {"Weight": 10, "Datacenter": "dc2"}`)
	f.inDC1("/v1/agent/check/pass/service:web")
	f.throughHAProxy("split over two datacenters", file, shares{stable: 90, remote: 10})
}
