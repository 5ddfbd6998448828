package api_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// listed is harness.Good for queries. It also checks that the answer has an index and a known leader, and did not block.
func listed[T any](v T, meta *api.QueryMeta, err error) func(*testing.T) (T, uint64) {
	return func(t *testing.T) (T, uint64) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if meta.LastIndex == 0 || !meta.KnownLeader {
			t.Errorf("index %d, a leader known: %v", meta.LastIndex, meta.KnownLeader)
		}
		if meta.RequestTime > lab.Freshness {
			t.Fatalf("the query blocked for %v", meta.RequestTime)
		}
		return v, meta.LastIndex
	}
}

// TestClientAgent calls the official client's methods for the agent itself.
func TestClientAgent(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		a := n.Client.Agent()
		if host := harness.Good(a.Host())(t); host["Memory"] == nil {
			t.Errorf("host %v", host)
		}
		if v := harness.Good(a.Version())(t); v["HumanVersion"] == nil {
			t.Errorf("version %v", v)
		}
		if m := harness.Good(a.Metrics())(t); len(m.Gauges)+len(m.Counters)+len(m.Samples) == 0 {
			t.Error("no metrics")
		}
		if name := harness.Good(a.NodeName())(t); name != "node-a" {
			t.Errorf("node name %q", name)
		}
		if err := a.Reload(); err != nil {
			t.Error(err)
		}
		if m := harness.Good(a.MembersOpts(api.MembersOpts{Filter: `Name == "node-a"`}))(t); len(m) != 1 || !m[0].IsConsulServer() {
			t.Errorf("members %+v", m)
		}
		_, err := a.UpdateDefaultACLToken("x", nil)
		lab.Refused(t, err, http.StatusUnauthorized, "ACL support disabled")

		stop := make(chan struct{})
		for name, monitor := range map[string]func(string, <-chan struct{}, *api.QueryOptions) (chan string, error){"text": a.Monitor, "JSON": a.MonitorJSON} {
			if _, err := monitor("nonsense", stop, nil); err == nil {
				t.Errorf("monitor as %s accepts an unknown level", name)
			}
		}
		close(stop)
	})
}

// TestClientAgentServices calls the official client's methods for the agent's services
// and checks.
func TestClientAgentServices(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		a := n.Client.Agent()
		two := &api.AgentServiceRegistration{
			ID: "web-1", Name: "web", Port: 80, Tags: []string{"v1"}, Meta: map[string]string{"team": "a"},
			Checks: api.AgentServiceChecks{
				{CheckID: "one", TTL: "1h", Status: api.HealthPassing}, {CheckID: "two", TTL: "1h", Status: api.HealthPassing},
			},
		}
		if err := a.ServiceRegister(two); err != nil {
			t.Fatal(err)
		}
		if err := a.ServiceRegister(&api.AgentServiceRegistration{Name: "db", Port: 5432}); err != nil {
			t.Fatal(err)
		}
		if s := harness.Good(a.ServicesWithFilter(`"v1" in Tags and Meta.team == a`))(t); len(s) != 1 ||
			s["web-1"] == nil || s["web-1"].Port != 80 {
			t.Errorf("services %v", s)
		}
		if c := harness.Good(a.ChecksWithFilter(`CheckID == "two"`))(t); len(c) != 1 || c["two"].ServiceID != "web-1" {
			t.Errorf("checks %v", c)
		}
		_, err := a.ServicesWithFilter("Nonsense ==")
		lab.Refused(t, err, http.StatusInternalServerError, "Failed to create boolean expression evaluator")

		// A blocking query for one service of the agent uses the service's hash as index.
		s, meta, err := a.Service("web-1", nil)
		if err != nil || meta.LastContentHash == "" || s.ContentHash != meta.LastContentHash {
			t.Fatalf("service %+v, %+v, %v", s, meta, err)
		}
		changed := make(chan *api.AgentService, 1)
		go func() {
			s, _, _ := a.Service("web-1", &api.QueryOptions{WaitHash: meta.LastContentHash, WaitTime: time.Minute})
			changed <- s
		}()
		synctest.Wait()
		one := *two
		one.Port, one.Checks = 81, two.Checks[:1]
		if err := a.ServiceRegisterOpts(&one, api.ServiceRegisterOpts{ReplaceExistingChecks: true}); err != nil {
			t.Fatal(err)
		}
		if s := lab.Receive(t, changed); s == nil || s.Port != 81 {
			t.Errorf("the watch gave %+v", s)
		}
		if c := harness.Good(a.Checks())(t); len(c) != 1 || c["one"] == nil {
			t.Errorf("checks after a registration that replaces them: %v", c)
		}

		health := func(want string) {
			t.Helper()
			code := want // the client derives it from the HTTP status, which is the same for maintenance and critical
			if want == api.HealthMaint {
				code = api.HealthCritical
			}
			byID, info, err := a.AgentHealthServiceByID("web-1")
			if err != nil || byID != code || info == nil || info.AggregatedStatus != want || len(info.Checks) < 1 {
				t.Errorf("by ID: %s, %+v, %v; want %s", byID, info, err, want)
			}
			byName, infos, err := a.AgentHealthServiceByName("web")
			if err != nil || byName != code || len(infos) != 1 || infos[0].AggregatedStatus != want {
				t.Errorf("by name: %s, %+v, %v; want %s", byName, infos, err, want)
			}
		}
		for _, step := range []struct {
			do   func() error
			want string
		}{
			{func() error { return a.WarnTTL("one", "so so") }, api.HealthWarning},
			{func() error { return a.FailTTL("one", "bad") }, api.HealthCritical},
			{func() error { return a.UpdateTTL("one", "better", api.HealthWarning) }, api.HealthWarning},
			{func() error { return a.PassTTL("one", "fine") }, api.HealthPassing},
			{func() error { return a.EnableServiceMaintenance("web-1", "new disk") }, api.HealthMaint},
			{func() error { return a.DisableServiceMaintenance("web-1") }, api.HealthPassing},
			{func() error { return a.EnableNodeMaintenance("new rack") }, api.HealthMaint},
			{a.DisableNodeMaintenance, api.HealthPassing},
		} {
			if err := step.do(); err != nil {
				t.Fatal(err)
			}
			health(step.want)
		}
		if status, info, err := a.AgentHealthServiceByID("nosuch"); err != nil || status != api.HealthCritical || info != nil {
			t.Errorf("an unknown service: %s, %v, %v", status, info, err)
		}
		lab.Refused(t, a.ServiceDeregister("nosuch"), http.StatusNotFound, "Unknown service ID")
		lab.Refused(t, a.CheckDeregister("nosuch"), http.StatusNotFound, "Unknown check ID")
		lab.Refused(t, a.PassTTL("nosuch", ""), http.StatusNotFound, "Unknown check ID")

		check := &api.AgentCheckRegistration{Name: "disk", AgentServiceCheck: api.AgentServiceCheck{TTL: "1h"}}
		if err := a.CheckRegister(check); err != nil {
			t.Fatal(err)
		}
		health(api.HealthCritical) // a check of the node counts for its services
		if err := a.CheckDeregister("disk"); err != nil {
			t.Fatal(err)
		}
		health(api.HealthPassing)
	})
}

// startWithServices starts an agent and registers services on three other nodes.
func startWithServices(t *testing.T) *lab.Member {
	t.Helper()
	_, n := lab.StartServer(t, "-dev")
	n.External(t, "app-1", "web", api.HealthPassing, "v1", "blue")
	n.External(t, "app-2", "web", api.HealthCritical, "v1", "green")
	n.External(t, "db-1", "db", api.HealthPassing)
	if _, err := n.Client.Catalog().Register(&api.CatalogRegistration{
		Node: "app-1", SkipNodeUpdate: true,
		Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, Service: "web-proxy", Port: 81,
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "web"},
		},
	}, nil); err != nil {
		t.Fatal(err)
	}
	return n
}

// TestClientQueries calls the official client's queries for nodes, instances and
// checks, with their filters.
func TestClientQueries(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		n := startWithServices(t)
		c, h := n.Client.Catalog(), n.Client.Health()
		app := &api.QueryOptions{NodeMeta: map[string]string{"kind": "app"}}

		nodes := func(list []*api.Node) (out []string) {
			for _, x := range list {
				out = append(out, x.Node)
			}
			return out
		}
		services := func(list []*api.CatalogService) (out []string) {
			for _, x := range list {
				out = append(out, x.Node+"/"+x.ServiceName)
			}
			return out
		}
		entries := func(list []*api.ServiceEntry) (out []string) {
			for _, x := range list {
				out = append(out, x.Node.Node+"/"+x.Service.Service+"="+x.Checks.AggregatedStatus())
			}
			return out
		}
		checks := func(list api.HealthChecks) (out []string) {
			for _, x := range list {
				out = append(out, x.Node+"/"+x.CheckID)
			}
			return out
		}
		filter := func(f string) *api.QueryOptions { return &api.QueryOptions{Filter: f} }
		ask := func(got []string, index uint64) func() ([]string, uint64) {
			return func() ([]string, uint64) { return got, index }
		}
		for _, tt := range []struct {
			name string
			got  func() ([]string, uint64)
			want string
		}{
			{"nodes", func() ([]string, uint64) { v, i := listed(c.Nodes(app))(t); return nodes(v), i }, "app-1 app-2"},
			{"nodes by filter", func() ([]string, uint64) {
				v, i := listed(c.Nodes(filter(`Meta.kind != app and Node != "node-a"`)))(t)
				return nodes(v), i
			}, "db-1"},
			{"services", func() ([]string, uint64) { v, i := listed(c.Services(app))(t); return slices.Sorted(maps.Keys(v)), i }, "web web-proxy"},
			{"service", func() ([]string, uint64) { v, i := listed(c.Service("web", "", nil))(t); return services(v), i }, "app-1/web app-2/web"},
			{"service by tag", func() ([]string, uint64) { v, i := listed(c.Service("web", "green", nil))(t); return services(v), i }, "app-2/web"},
			{"service by tags", func() ([]string, uint64) {
				v, i := listed(c.ServiceMultipleTags("web", []string{"v1", "blue"}, nil))(t)
				return services(v), i
			}, "app-1/web"},
			{"service by filter", func() ([]string, uint64) {
				v, i := listed(c.Service("web", "", filter(`"green" in ServiceTags`)))(t)
				return services(v), i
			}, "app-2/web"},
			{"connect", func() ([]string, uint64) { v, i := listed(c.Connect("web", "", nil))(t); return services(v), i }, "app-1/web-proxy"},
			{"connect ignores tags, as recorded", func() ([]string, uint64) {
				v, i := listed(c.ConnectMultipleTags("web", []string{"v1"}, nil))(t)
				return services(v), i
			}, "app-1/web-proxy"},
			{"node's checks", func() ([]string, uint64) { v, i := listed(h.Node("app-2", nil))(t); return checks(v), i }, "app-2/web"},
			{"service's checks", func() ([]string, uint64) { v, i := listed(h.Checks("web", app))(t); return checks(v), i }, "app-1/web app-2/web"},
			{"critical", func() ([]string, uint64) { v, i := listed(h.State(api.HealthCritical, nil))(t); return checks(v), i }, "app-2/web"},
			{"any, by filter", func() ([]string, uint64) {
				v, i := listed(h.State(api.HealthAny, filter(`ServiceName == db`)))(t)
				return checks(v), i
			}, "db-1/db"},
			{"health", func() ([]string, uint64) {
				v, i := listed(h.Service("web", "", false, nil))(t)
				return entries(v), i
			}, "app-1/web=passing app-2/web=critical"},
			{"passing", func() ([]string, uint64) { v, i := listed(h.Service("web", "v1", true, nil))(t); return entries(v), i }, "app-1/web=passing"},
			{"health by tags", func() ([]string, uint64) {
				v, i := listed(h.ServiceMultipleTags("web", []string{"green", "v1"}, false, nil))(t)
				return entries(v), i
			}, "app-2/web=critical"},
			{"health by filter", func() ([]string, uint64) {
				v, i := listed(h.Service("web", "", false, filter(`Checks.Status == critical`)))(t)
				return entries(v), i
			}, "app-2/web=critical"},
			{"health in the mesh", func() ([]string, uint64) {
				v, i := listed(h.Connect("web", "", true, nil))(t)
				return entries(v), i
			}, "app-1/web-proxy=passing"},
			{"ingress", func() ([]string, uint64) { v, i := listed(h.Ingress("web", false, nil))(t); return entries(v), i }, ""},
			{"gateway", func() ([]string, uint64) {
				v, i := listed(c.GatewayServices("gw", nil))(t)
				return ask(nil, uint64(len(v))+i)()
			}, ""},
		} {
			if got, index := tt.got(); strings.Join(got, " ") != tt.want || index == 0 {
				t.Errorf("%s: got %v at %d, want %s", tt.name, got, index, tt.want)
			}
		}
	})
}

// TestClientCatalog calls the official client's other methods for the catalog and the
// status.
func TestClientCatalog(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		n := startWithServices(t)
		c, h := n.Client.Catalog(), n.Client.Health()
		if dcs := harness.Good(c.Datacenters())(t); !slices.Equal(dcs, []string{"dc1"}) {
			t.Errorf("datacenters %v", dcs)
		}
		for _, q := range []*api.QueryOptions{{Near: "_agent"}, {AllowStale: true},
			{RequireConsistent: true}, {UseCache: true, MaxAge: time.Minute}, {Datacenter: "dc1"}} {
			if got, _ := listed(h.Service("web", "", false, q))(t); len(got) != 2 {
				t.Errorf("with %+v: %d instances", q, len(got))
			}
		}
		_, _, err := h.Service("web", "", false, &api.QueryOptions{Filter: "Nonsense.Field == 1"})
		lab.Refused(t, err, http.StatusInternalServerError, "Failed to create boolean expression evaluator")
		_, _, err = c.Nodes(&api.QueryOptions{Datacenter: "nowhere"})
		lab.Refused(t, err, http.StatusInternalServerError, "No path to datacenter")

		one, _ := listed(c.Node("app-1", nil))(t)
		list, _ := listed(c.NodeServiceList("app-1", nil))(t)
		if len(one.Services) != 2 || one.Services["web"].Port != 80 || len(list.Services) != 2 || list.Node.Node != "app-1" {
			t.Errorf("node %+v, list %+v", one, list)
		}
		if none, _, err := c.Node("nosuch", nil); err != nil || none != nil {
			t.Errorf("an unknown node: %+v, %v", none, err)
		}
		if _, err := c.Deregister(&api.CatalogDeregistration{Node: "app-1", ServiceID: "web"}, nil); err != nil {
			t.Fatal(err)
		}
		if got, _ := listed(c.Service("web", "", nil))(t); len(got) != 1 {
			t.Errorf("%d instances after one was deregistered", len(got))
		}
		s := n.Client.Status()
		if leader, peers := harness.Good(s.Leader())(t), harness.Good(s.Peers())(t); leader != n.IP+":8300" ||
			!slices.Equal(peers, []string{leader}) {
			t.Errorf("leader %s, peers %v", leader, peers)
		}
		_, err = s.LeaderWithQueryOptions(&api.QueryOptions{Datacenter: "nowhere"})
		lab.Refused(t, err, http.StatusInternalServerError, "No path to datacenter")
	})
}

// TestRegistratorLike registers services as container registrators do: with each type
// of check, repeatedly, and with the removal of stale services.
// It runs in real time, because checks dial the kernel's sockets.
func TestRegistratorLike(t *testing.T) {
	n := lab.StartReal(t, harness.Loopback(t), "-dev")
	a := n.Client.Agent()
	if leader := harness.Good(n.Client.Status().Leader())(t); leader == "" {
		t.Fatal("no leader")
	}
	forms := map[string]*api.AgentServiceCheck{
		"http": {HTTP: "http://127.0.0.1:9/health", Method: "HEAD", Header: map[string][]string{"X-A": {"b"}},
			Interval: "10s", Timeout: "1s"},
		"https":  {HTTP: "https://127.0.0.1:9/", TLSSkipVerify: true, Interval: "10s"},
		"tcp":    {TCP: "127.0.0.1:9", Interval: "15s", DeregisterCriticalServiceAfter: "10m"},
		"udp":    {UDP: "127.0.0.1:9", Interval: "15s"},
		"grpc":   {GRPC: "127.0.0.1:9/svc", Interval: "15s"},
		"h2ping": {H2PING: "127.0.0.1:9", Interval: "15s", H2PingUseTLS: false},
		"ttl":    {TTL: "30s", Status: api.HealthPassing},
		"alias":  {AliasNode: "node-a"},
	}
	for range 2 { // a registrator repeats this at each resync
		for form, check := range forms {
			r := &api.AgentServiceRegistration{
				ID: "host:" + form + ":80", Name: form, Port: 80, Address: "172.17.0.2", Tags: []string{"c1"}, Check: check,
			}
			if err := a.ServiceRegister(r); err != nil {
				t.Fatalf("%s: ServiceRegister failed: %v", form, err)
			}
		}
	}
	types := map[string]string{}
	for _, c := range harness.Good(a.Checks())(t) {
		types[c.ServiceName] = c.Type
	}
	for form := range forms {
		want := form
		if form == "https" {
			want = "http"
		}
		if types[form] != want {
			t.Errorf("check of %s has type %q", form, types[form])
		}
	}
	lab.Refused(t, a.ServiceRegister(&api.AgentServiceRegistration{
		Name: "bad", Check: &api.AgentServiceCheck{Interval: "10s"},
	}), http.StatusBadRequest, "")
	for id := range harness.Good(a.Services())(t) {
		if strings.HasPrefix(id, "host:") {
			if err := a.ServiceDeregister(id); err != nil {
				t.Error(err)
			}
		}
	}
	if left, checks := harness.Good(a.Services())(t), harness.Good(a.Checks())(t); len(left) != 0 || len(checks) != 0 {
		t.Errorf("services %v and checks %v are left", left, checks)
	}
	harness.Await(t, "the catalog without them", func() bool {
		names, _, err := n.Client.Catalog().Services(nil)
		return err == nil && len(names) == 1
	})
}

// TestFabioLike does what Fabio does: it watches all checks with a blocking query and
// reads the addresses of passing services after each change.
func TestFabioLike(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-dev")
		if self := harness.Good(n.Client.Agent().Self())(t); self["Config"]["Datacenter"] != "dc1" {
			t.Fatalf("self %v", self)
		}
		var index uint64
		routes := func() []string {
			t.Helper()
			checks, next := listed(n.Client.Health().State(api.HealthAny, &api.QueryOptions{RequireConsistent: true, WaitIndex: index}))(t)
			index = next
			var out []string
			for _, c := range checks {
				if c.Status != api.HealthPassing || !slices.ContainsFunc(c.ServiceTags, func(t string) bool { return strings.HasPrefix(t, "urlprefix-") }) {
					continue
				}
				instances, _ := listed(n.Client.Catalog().Service(c.ServiceName, "", nil))(t)
				for _, s := range instances {
					if s.Node == c.Node && s.ServiceID == c.ServiceID {
						out = append(out, strings.TrimPrefix(s.ServiceTags[0], "urlprefix-")+" "+s.Address+":"+strconv.Itoa(s.ServicePort))
					}
				}
			}
			return out
		}
		follow := func(want ...string) {
			t.Helper()
			cluster.Eventually(lab.Freshness, "the routes", func() error {
				got := routes()
				return lab.Unless(slices.Equal(got, want), "got %q, want %q", got, want)
			})
		}
		follow()
		n.External(t, "app-1", "web", api.HealthPassing, "urlprefix-/a")
		n.External(t, "app-1", "plain", api.HealthPassing)
		follow("/a 10.0.0.9:80")
		n.External(t, "app-1", "web", api.HealthCritical, "urlprefix-/a")
		follow()
		n.External(t, "app-1", "web", api.HealthPassing, "urlprefix-/a")
		follow("/a 10.0.0.9:80")
	})
}

// TestTraefikLike does what Traefik does with watch=true: it blocks on the list of services and on all checks. Then it reads
// the instances of each name without a filter or an index, and judges their checks itself.
func TestTraefikLike(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		c, h := n.Client.Catalog(), n.Client.Health()
		_, index := listed(c.Services(nil))(t)
		n.External(t, "app-1", "web", api.HealthPassing, "traefik.enable=true")
		names, _ := listed(c.Services(&api.QueryOptions{WaitIndex: index}))(t)
		if !slices.Contains(names["web"], "traefik.enable=true") {
			t.Fatalf("the list is %v, want web with its tag", names)
		}
		for _, status := range []string{api.HealthCritical, api.HealthPassing} {
			_, index = listed(h.State(api.HealthAny, nil))(t)
			n.External(t, "app-1", "web", status, "traefik.enable=true")
			checks, _ := listed(h.State(api.HealthAny, &api.QueryOptions{WaitIndex: index}))(t)
			if got := checks.AggregatedStatus(); got != status {
				t.Errorf("the checks are %s, want %s", got, status)
			}
			entries, _ := listed(h.Service("web", "", false, nil))(t)
			if len(entries) != 1 || entries[0].Checks.AggregatedStatus() != status {
				t.Errorf("the instances are %+v, want one that is %s", entries, status)
			}
		}
	})
}

// TestFilteredWatches watches the list of services and the passing instances of one, with stale reads, a filter and tags.
func TestFilteredWatches(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		stale := func(index uint64) *api.QueryOptions {
			return &api.QueryOptions{AllowStale: true, WaitIndex: index, Filter: `ServiceTags contains "traefik.enable=true"`}
		}
		names, index := listed(n.Client.Catalog().Services(stale(0)))(t)
		if len(names) != 0 {
			t.Fatalf("services %v", names)
		}
		type result struct {
			names map[string][]string
			err   error
		}
		woken := make(chan result, 1)
		go func(index uint64) {
			for { // the agent's first synchronisation may end the wait too
				names, meta, err := n.Client.Catalog().Services(stale(index))
				if err != nil || len(names) > 0 || meta.LastIndex <= index {
					woken <- result{names, err}
					return
				}
				index = meta.LastIndex
			}
		}(index)
		synctest.Wait()
		n.External(t, "app-1", "web", api.HealthPassing, "traefik.enable=true", "v1")
		if r := lab.Receive(t, woken); r.err != nil || !slices.Contains(r.names["web"], "traefik.enable=true") {
			t.Fatalf("services %v, %v", r.names, r.err)
		}
		_, index = listed(n.Client.Health().Service("web", "traefik.enable=true", true, onPort80(0)))(t)
		gone := make(chan []*api.ServiceEntry, 1)
		go func() {
			list, _, err := n.Client.Health().Service("web", "traefik.enable=true", true, onPort80(index))
			if err != nil {
				t.Error(err)
			}
			gone <- list
		}()
		synctest.Wait()
		n.External(t, "app-1", "web", api.HealthWarning, "traefik.enable=true", "v1")
		if list := lab.Receive(t, gone); len(list) != 0 {
			t.Errorf("%d passing instances after a warning", len(list))
		}
	})
}

func onPort80(index uint64) *api.QueryOptions {
	return &api.QueryOptions{AllowStale: true, WaitIndex: index, Filter: `Service.Port == 80`}
}

// TestPrometheusLike sends the plain HTTP requests of Prometheus's consul_sd, with
// index, wait, stale and node metadata, and checks the headers that such clients read.
func TestPrometheusLike(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-dev")
		get := func(path string, q url.Values) (string, uint64) {
			t.Helper()
			r := n.Do("GET "+path+"?"+q.Encode(), nil)
			if r.Status != http.StatusOK {
				t.Fatalf("request for %s = %d, %s; want 200", path, r.Status, r.Body)
			}
			index, err := strconv.ParseUint(r.Header.Get("X-Consul-Index"), 10, 64)
			if err != nil || index == 0 || r.Header.Get("X-Consul-Knownleader") != "true" || r.Header.Get("X-Consul-Lastcontact") == "" {
				t.Fatalf("%s: headers %v, %v", path, r.Header, err)
			}
			return r.Body, index
		}
		query := func(index uint64) url.Values {
			return url.Values{"index": {fmt.Sprint(index)}, "wait": {"30s"}, "stale": {""}, "node-meta": {"kind:app"}}
		}
		n.External(t, "db-1", "elsewhere", api.HealthPassing, "metrics")
		body, index := get("/v1/catalog/services", query(0))
		if body != "{}" {
			t.Fatalf("services %s", body)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			for index, body := index, "{}"; body == "{}"; body, index = get("/v1/catalog/services", query(index)) {
			}
		}()
		synctest.Wait()
		n.External(t, "app-1", "web", api.HealthPassing, "metrics")
		lab.Receive(t, done)
		tagged := func(index uint64) url.Values {
			q := query(index)
			q["tag"] = []string{"metrics"}
			return q
		}
		body, index = get("/v1/health/service/web", tagged(0))
		if !strings.Contains(body, `"app-1"`) || !strings.Contains(body, `"passing"`) {
			t.Fatalf("instances %s", body)
		}
		n.External(t, "app-1", "web", api.HealthCritical, "metrics")
		body, next := get("/v1/health/service/web", tagged(index))
		if next <= index || !strings.Contains(body, `"critical"`) {
			t.Errorf("at %d after %d: %s", next, index, body)
		}
		passing := tagged(0)
		passing["passing"] = []string{"1"}
		if body, _ := get("/v1/health/service/web", passing); body != "[]" {
			t.Errorf("passing: %s", body)
		}
	})
}
