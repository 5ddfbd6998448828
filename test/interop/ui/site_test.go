package ui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

const rootToken = "8a1c3c8e-52f1-4d4c-9a51-0f6b8b7c0002"

// site is a server and a client agent in dc1 and a server in dc2, with ACLs and with failures
// to look at.
type site struct {
	server, worker, remote     *agent
	base                       string
	policy, role, token, query string // IDs
}

// created has the IDs in the answer to a write.
type created struct{ ID, AccessorID, SecretID string }

func (a *agent) create(method, path, body string) (c created) {
	a.t.Helper()
	harness.Within(a.t, patience, path, func() error { return a.ask(method, path, body, &c) })
	return c
}

func newSite(t *testing.T) *site {
	harness.Need(t, "chromium", "chromedriver")
	member := func(name, text string) func([]string) (string, string) {
		return func(addrs []string) (string, string) { return name, strings.ReplaceAll(text, "FIRST", addrs[0]) }
	}
	a := newAgents(t, rootToken, fmt.Sprintf(`primary_datacenter = "dc1" retry_interval = "1s" retry_interval_wan = "1s"
performance { rpc_hold_timeout = "2s" }
acl { enabled = true default_policy = "deny" tokens { initial_management = %q agent = %[1]q replication = %[1]q dns = %[1]q } }`, rootToken),
		member("alpha", `server = true bootstrap_expect = 1`),
		member("worker", `retry_join = ["FIRST"] connect { builtin_proxy = true }`),
		member("delta", `server = true bootstrap_expect = 1 datacenter = "dc2" retry_join_wan = ["FIRST"]`))
	w := a[1]
	w.awaitLeader("dc1")
	w.awaitLeader("dc2")
	services([]*agent{3: w, 4: a[2]})
	for _, name := range []string{"billing", "cache", "mail"} {
		w.put("/v1/catalog/register", fmt.Sprintf(`{"Node":"host-07","Address":"127.0.7.7","Service":{"Service":%q,"Port":80,"Tags":["%s"]},
			"Check":{"Name":"disk","Status":"critical","Output":"/var: no space left on device"}}`, name, strings.Repeat(name, 16)))
	}
	w.put("/v1/catalog/register", `{"Node":"bare","Address":"127.0.7.8","Service":{"Service":"web-sidecar-proxy","Kind":"connect-proxy","Port":21000,
		"Proxy":{"DestinationServiceName":"web","Upstreams":[{"DestinationName":"db","LocalBindPort":1},{"DestinationName":"cache","LocalBindPort":2}]}}}`)
	w.put("/v1/connect/intentions/exact?source=web&destination=db", `{"Action":"allow","Description":"orders"}`)
	w.put("/v1/kv/app/leader?acquire="+w.create(http.MethodPut, "/v1/session/create", `{"Name":"scheduler","Node":"bare","NodeChecks":[]}`).ID,
		"{\n  \"owner\": \"bare\",\n  \"term\": 7\n}")
	s := &site{server: a[0], worker: w, remote: a[2], base: w.url("/ui/")}
	s.policy = w.create(http.MethodPut, "/v1/acl/policy", `{"Name":"app","Rules":"# for deployments\nkey_prefix \"app/\" {\n  policy = \"write\"\n}"}`).ID
	s.role = w.create(http.MethodPut, "/v1/acl/role", `{"Name":"deployers","Policies":[{"Name":"app"}]}`).ID
	s.token = w.create(http.MethodPut, "/v1/acl/token",
		`{"Description":"pipeline","Roles":[{"Name":"deployers"}],"ServiceIdentities":[{"ServiceName":"web","Datacenters":["dc1"]}]}`).AccessorID
	s.query = w.create(http.MethodPost, "/v1/query", `{"Name":"any-db","Token":"`+rootToken+`","Service":{"Service":"db"}}`).ID
	return s
}

// talk sends a request through the mesh from shop to stock, which is the worker's own HTTP API.
func (s *site) talk() {
	w := s.worker
	w.put("/v1/connect/intentions/exact?source=shop&destination=stock", `{"Action":"allow"}`)
	w.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":"stock","Port":8500,"Connect":{"SidecarService":{"Proxy":{"LocalServiceAddress":%q}}}}`, w.Addr))
	w.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":"shop","Connect":{"SidecarService":{"Proxy":{
		"Upstreams":[{"DestinationName":"stock","LocalBindAddress":%q,"LocalBindPort":9191}]}}}}`, w.Addr))
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	harness.Within(w.t, patience, "a connection through the mesh", func() error {
		r, err := client.Get("http://" + w.Addr + ":9191/v1/status/leader")
		if err != nil {
			return err
		}
		return r.Body.Close()
	})
}

func (b *browser) login(base, secret string) {
	b.t.Helper()
	b.open(base + ".login")
	b.write("input[name=token]", secret)
	b.press("Log in")
	b.sees("Quorum")
}

// press clicks the button with the given text.
func (b *browser) press(text string) {
	b.t.Helper()
	b.click("xpath", fmt.Sprintf("(//button|//summary)[normalize-space()=%q]", text))
}

// lists waits until the rows of the list have these names, separated by commas.
func (b *browser) lists(names string) {
	b.t.Helper()
	b.await("the rows "+names, "return [...document.querySelectorAll('td.first a:not(.fold)')].map(a => a.textContent).join() === arguments[0]", names)
}

func (b *browser) devtools(command string, params map[string]any) {
	b.t.Helper()
	b.call(http.MethodPost, "/goog/cdp/execute", map[string]any{"cmd": command, "params": params}, nil)
}

func (b *browser) resize(width, height int) {
	b.t.Helper()
	b.devtools("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false})
}

// step runs a subtest in this browser.
func (b *browser) step(name string, f func(t *testing.T)) {
	outer := b.t
	defer func() { b.t = outer }()
	outer.Run(name, func(t *testing.T) { b.t = t; f(t) })
}

// controlK presses Ctrl+K.
func (b *browser) controlK() {
	b.t.Helper()
	b.call(http.MethodPost, "/element/"+b.find("css selector", "body")+"/value", map[string]string{"text": "\ue009k"}, nil)
}
