package api_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"

	"consul.internal/internal/shape"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	costToken = "11111111-2222-3333-4444-555555555555"
	// A request may allocate costPerByte times its size, and a fixed amount: overLimits if the limits
	// refuse it, else withinLimits. The sum includes garbage, the test's client, the log and the state.
	costPerByte, overLimits, withinLimits = 20, 2 << 20, 44 << 20
)

// costAgent is a server with ACLs and web pages. It runs in real time, because the buffers of the network in memory would count
// as allocations of a request.
type costAgent struct {
	*lab.Real
	t    *testing.T
	free int // the fixed amount
}

func newCostAgent(t *testing.T, free int) costAgent {
	n := lab.LaunchAt(t, "ERROR", harness.Loopback(t), costToken, "-server", "-bootstrap", "-ui", "-data-dir="+t.TempDir(), "-hcl",
		`acl { enabled = true default_policy = "deny" tokens { initial_management = "`+costToken+`" agent = "`+costToken+`" } }`)
	harness.Await(t, "the management token", func() bool {
		_, _, err := n.Client.ACL().TokenReadSelf(nil)
		return err == nil
	})
	return costAgent{n, t, free}
}

// send returns the status and the reply of a request, and the bytes that the process allocated for it.
func (a costAgent) send(token, method, target, body string) (status int, reply string, cost int) {
	a.t.Helper()
	req, err := http.NewRequestWithContext(a.t.Context(), method, "http://"+a.Addr+":8500"+target, strings.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", token)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept-Encoding", "identity")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		a.t.Fatalf("request %s %.80s failed: %v", method, target, err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	_, _ = io.Copy(io.Discard, resp.Body)
	runtime.ReadMemStats(&after)
	return resp.StatusCode, string(text), int(after.TotalAlloc - before.TotalAlloc)
}

// cheap is like send, and fails the test if the request costs too much.
func (a costAgent) cheap(token, method, target, body string) (status int, reply string) {
	a.t.Helper()
	status, reply, cost := a.send(token, method, target, body)
	if size := len(target) + len(body); cost > costPerByte*size+a.free {
		a.t.Errorf("%s %.60s %.40q: %d KiB cost %d KiB; status %d %.60q", method, target, body, size>>10, cost>>10, status, reply)
	}
	return status, reply
}

// numbered joins n items by commas, and replaces each # by the number of its item.
func numbered(item string, n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i))
	}
	return strings.Join(all, ",")
}

// densest replaces @ in frame by as many items as the limits allow, padded to size bytes.
func densest(frame, item string, size int) string {
	all := numbered(item, (256<<10)/len(item))
	build := func(length int) string {
		items := all[:strings.LastIndexByte(all[:length], ',')] // no item has a comma
		return strings.Replace(frame, "@", items+strings.Repeat(" ", max(0, size-len(frame)-len(items))), 1)
	}
	length := 256
	for step := 128 << 10; step >= 256; step /= 2 {
		if shape.JSON([]byte(build(length+step))) == nil {
			length += step
		}
	}
	return build(length)
}

func formOf(document string) string { return "action=save&index=0&value=" + url.QueryEscape(document) }

// TestEveryRouteLimitsItsInput sends each route input that is over the limits.
func TestEveryRouteLimitsItsInput(t *testing.T) {
	harness.Heavy(t)
	a := newCostAgent(t, overLimits)
	bodies := []string{`{"Name":"a","Checks":[` + numbered("{}", 100_000) + `]}`, strings.Repeat("[", 100_000)}
	queries := []string{
		"filter=" + strings.Repeat("(", 10_000),
		"filter=" + strings.Repeat("not+", 8000) + "a==1",
		"filter=Node+matches+`" + strings.Repeat("a{1000}", 3000) + "`",
		strings.Repeat("a&", 9000),
	}
	for _, rt := range a.HTTP.Routes() {
		path := strings.Replace(rt.Path, "{item}", "x", 1)
		if strings.HasSuffix(path, "/") {
			path += "x"
		}
		for _, method := range rt.Methods {
			for _, query := range queries {
				if status, reply := a.cheap("", method, path+"?"+query, ""); status != http.StatusBadRequest {
					t.Errorf("%s %s?%.30s: %d %.80q, want 400", method, path, query, status, reply)
				}
			}
			for _, body := range bodies {
				status, reply := a.cheap("", method, path, body)
				archive := method == http.MethodPut && path == "/v1/snapshot"
				if !rt.Opaque && !archive && (status != http.StatusBadRequest || !strings.Contains(reply, "the JSON")) {
					t.Errorf("%s %s %.30s: %d %.80q, want 400", method, path, body, status, reply)
				}
			}
		}
	}
	for _, path := range []string{"/v1/kv/a", "/v1/event/fire/a"} { // their bodies are not JSON
		if status, reply := a.cheap(costToken, http.MethodPut, path, strings.Repeat("[", 100)); status != http.StatusOK {
			t.Errorf("PUT %s = %d %s, want 200", path, status, reply)
		}
	}
}

// TestCostWithinTheLimits sends the most expensive bodies that the limits allow.
func TestCostWithinTheLimits(t *testing.T) {
	harness.Heavy(t)
	a := newCostAgent(t, withinLimits)
	long := strings.Repeat("k", 100_000)
	for _, tt := range [][3]string{ // request, frame, item
		{"PUT /v1/agent/service/register", `{"Name":"a","Checks":[@]}`, `{}`},
		{"PUT /v1/agent/service/register", `{"Name":"a","Checks":[@]}`, `null`},
		{"PUT /v1/agent/service/register", `{"Name":"a","Check":[@]}`, `0`},
		{"PUT /v1/agent/service/register", `{"Name":"a","Tags":[@]}`, `""`},
		{"PUT /v1/agent/service/register", `{"Name":"a","Meta":{@}}`, `"#":""`},
		{"PUT /v1/agent/service/register", `{@}`, `"#":0`},
		{"PUT /v1/agent/service/register", `{"Name":"a","Proxy":{"Upstreams":[@]}}`, `{}`},
		{"PUT /v1/agent/check/register", `{"Name":"a","Header":{"` + long + `":[@]}}`, `0`},
		{"PUT /v1/catalog/register", `{"Node":"a","Address":"a","Checks":[@]}`, `{}`},
		{"PUT /v1/catalog/register", `{"Node":"a","Address":"a","Checks":[@]}`, `0`},
		{"PUT /v1/catalog/register", `{"Node":"a","Address":"a","Service":{"Service":"a","Proxy":{"Config":{"a":[@]}}}}`, `{"":0}`},
		{"PUT /v1/txn", `[@]`, `0`},
		{"PUT /v1/config", `{"Kind":"service-intentions","Name":"a","Sources":[@]}`, `{}`},
		{"PUT /v1/config", `{"Kind":"service-intentions","Name":"a","Sources":[@]}`, `0`},
		{"PUT /v1/config", `{"Kind":"service-router","Name":"a","Routes":[@]}`, `{"Destination":{}}`},
		{"PUT /v1/config", `{"Kind":"service-defaults","Name":"a",@}`, `"#":0`},
		{"PUT /v1/config", `{"Kind":"proxy-defaults","Config":{"` + long + `":{@}}}`, `"#":0`},
		{"PUT /v1/config", `{"Kind":"service-resolver","Name":"a","Subsets":{@}}`, `"a#":{"Filter":"((((Node.Node==a))))"}`},
		{"PUT /v1/config", `{"Kind":"service-resolver","Name":"a","Subsets":{"` + long + `":{@}}}`, `"#":0`},
		{"POST /v1/query", `{@}`, `"#":0`},
		{"POST /v1/query", `{"Service":{"Service":"a","Failover":{"Targets":[@]}}}`, `0`},
		{"PUT /v1/session/create", `{"ServiceChecks":[@]}`, `{}`},
		{"PUT /v1/acl/token", `{"ServiceIdentities":[@]}`, `{}`},
		{"PUT /v1/acl/role", `{"Name":"a","TemplatedPolicies":[@]}`, `0`},
		{"PUT /v1/acl/auth-method", `{"Name":"a","Type":"jwt","Config":{@}}`, `"#":0`},
		{"POST /v1/acl/login", `{"Meta":{@}}`, `"#":""`},
		{"POST /v1/connect/intentions", `{"SourceName":"a","DestinationName":"b","Permissions":[@]}`, `{}`},
		{"PUT /v1/connect/ca/configuration", `{"Config":{@}}`, `"#":0`},
		{"PUT /v1/coordinate/update", `{"Node":"a","Coord":{"Vec":[@]}}`, `0`},
		{"POST /ui/dc1/config", `{"Kind":"service-intentions","Name":"a","Sources":[@]}`, `{}`},
		{"POST /ui/dc1/queries", `{@}`, `"#":0`},
		{"POST /ui/dc1/acls/policies", `{"key":{@}}`, `"#":{}`},
	} {
		method, path, _ := strings.Cut(tt[0], " ")
		for _, size := range harness.Size([]int{500_000}, []int{0, 500_000}) {
			body := densest(tt[1], tt[2], size)
			if strings.HasPrefix(path, "/ui/") {
				body = formOf(body)
			}
			for _, token := range []string{"", costToken} {
				status, reply := a.cheap(token, method, path, body)
				if status >= 400 && !strings.HasPrefix(path, "/ui/") && (strings.Count(reply, "\n") > 23 || len(reply) > 17<<10) {
					t.Errorf("%s %.60s: the error has %d lines and %d bytes", tt[0], body, strings.Count(reply, "\n"), len(reply))
				}
			}
		}
	}
}

// TestCostOfTexts sends long texts to the places that parse or repeat them.
func TestCostOfTexts(t *testing.T) {
	harness.Heavy(t)
	a := newCostAgent(t, withinLimits)
	for i := range 100 {
		a.send(costToken, "PUT", "/v1/catalog/register",
			fmt.Sprintf(`{"Node":"n","Address":"a","Service":{"Service":"s%d","Tags":[%s]}}`, i, numbered(`"t#"`, 9)))
		a.send(costToken, "PUT", fmt.Sprintf("/v1/kv/folder-%d/key", i), "")
	}
	r, pattern := strings.Repeat, strings.Repeat("a{1000}", 3000)
	for _, tt := range [][3]string{
		{"GET", "/ui/dc1/services?q=" + r("+", 60_000), ""},
		{"GET", "/ui/dc1/services?q=" + r("+", 4000), ""},
		{"GET", "/ui/dc1/services?x=" + r("'", 1300), ""},
		{"GET", "/ui/dc1/kv/" + r("a/", 30_000), ""},
		{"GET", "/ui/dc1/kv/" + r(r("'", 20)+"/", 60), ""},
		{"GET", "/ui/dc1/kv/?x=" + r("'", 1300), ""},
		{"GET", "/ui/dc1/kv/?open=" + r("'", 1300), ""},
		{"GET", "/ui/dc1/nodes/n?x=" + r("'", 1300), ""},
		{"GET", "/ui/dc1/search?q=" + r("+", 4000), ""},
		{"GET", "/ui/.login?next=/ui/" + r("%27", 3000), ""},
		{"GET", "/v1/health/service/a?" + r("tag=a&", 2000), ""},
		{"GET", "/v1/event/list?node=" + pattern, ""},
		{"PUT", "/v1/event/fire/a?node=" + r(`\pL`, 10_000), ""},
		{"POST", "/v1/query", `{"Name":"a","Service":{"Service":"a"},"Template":{"Type":"name_prefix_match","Regexp":"` + pattern + `"}}`},
		{"POST", "/v1/query", `{"Name":"` + r("a", 10_000) + `","Service":{"Service":"` + r("${name.full}", 10_000) +
			`"},"Template":{"Type":"name_prefix_match"}}`},
		{"PUT", "/v1/agent/service/register", `{"Name":"b","Tags":["` + r("t",
			100_000) + `"],"Checks":[` + numbered(`{"TTL":"1h"}`, 1000) + `]}`},
		{"PUT", "/v1/catalog/register", `{"Node":"m","Address":"a","Service":{"Service":"c","Tags":[` + numbered(`"t#"`, 20_000) + `]}}`},
		{"PUT", "/v1/acl/create", `{"Name":"a","Rules":"` + r(",", 500_000) + `"}`},
		{"PUT", "/v1/acl/binding-rule", `{"AuthMethod":"a","BindType":"role","BindName":"a","Selector":"` + r("(", 10_000) + `"}`},
		{"PUT", "/v1/catalog/register", `{"Node":"` + r("\x7f", 1_000_000) + `"}`},
		{"PUT", "/v1/agent/service/register", `{"` + r("\x7f", 1_000_000) + `":0}`},
		{"PUT", "/v1/config", `{"Kind":"` + r("\x7f", 1_000_000) + `"}`},
		{"PUT", "/v1/acl/policy", `{"Name":"a","Rules":"` + r(",", 500_000) + `"}`},
		{"POST", "/v1/acl/rules/translate", r("\n", 500_000)},
		{"POST", "/ui/dc1/config", "action=save&value=" + r(",", 1_000_000)},
		{"POST", "/ui/dc1/config", "action=save&value=" + r(",", 32_000)},
		{"POST", "/ui/dc1/config", "action=save&value=" + r(`"`, 1_000_000)},
		{"POST", "/ui/dc1/queries", "action=save&value=" + r("a", 1_000_000) + "=1"},
		{"POST", "/ui/dc1/acls/tokens", "action=save&value=" + r(",", 500_000)},
		{"POST", "/ui/dc1/acls/tokens", "action=save&services=" + r("A,", 500_000)},
		{"POST", "/ui/dc1/acls/tokens", "action=save&services=" + r("A,", 30_000)},
		{"POST", "/ui/dc1/kv/", "action=save&key=a&index=1&value=" + r(`"`, 4_000_000)},
		{"POST", "/ui/dc1/kv/", r("a&", 2_000_000)},
	} {
		for _, token := range []string{"", costToken} {
			a.cheap(token, tt[0], tt[1], tt[2])
		}
	}
	// Large rules are costly, so only a token with rights for ACLs may have them parsed.
	rules := r(",", 190_000)
	a.cheap("", "PUT", "/v1/acl/policy", `{"Name":"a","Rules":"`+rules+`"}`)
	a.cheap("", "PUT", "/v1/acl/create", `{"Rules":"`+rules+`"}`)
	a.cheap("", "POST", "/v1/acl/rules/translate", rules)
	a.cheap("", "POST", "/ui/dc1/acls/policies", formOf(rules))
	a.cheap("", "POST", "/ui/dc1/acls/tokens", formOf(rules))

	_, reply := a.cheap("", "PUT", "/v1/txn", "["+numbered(`{"KV":{"Verb":"set","Key":"k#"}}`, 128)+"]")
	if n := strings.Count(reply, "OpIndex"); n != 20 {
		t.Errorf("a refused transaction lists %d errors, want 20", n)
	}
}

// TestLargeRealRequests checks that the limits are above what users send.
func TestLargeRealRequests(t *testing.T) {
	harness.Heavy(t)
	lab.Bubble(t, func(t *testing.T) {
		_, n := lab.StartServer(t, "-bootstrap", "-ui", "-hcl", lab.RootedIn)
		header := http.Header{"X-Consul-Token": {lab.RootToken}, "Content-Type": {"application/x-www-form-urlencoded"}}
		intentions := `{"Kind":"service-intentions","Name":"%s","Sources":[` + numbered(`{"Name":"service-#","Action":"allow"}`, 5000) + `]}`
		service := `{"Service":{"Verb":"set","Node":"n","Service":{"Service":"s#","Tags":[` + numbered(`"tag-#"`, 50) + `],"Meta":{` +
			numbered(`"key-#":"value"`, 64) + `}}}}`
		for _, tt := range [][3]string{
			{"PUT", "/v1/agent/service/register", `{"Name":"a","Tags":[` + numbered(`"tag-#"`, 10_000) + `]}`},
			{"PUT", "/v1/catalog/register", `{"Node":"n","Address":"a","Checks":[` + numbered(`{"CheckID":"c#","Name":"check #","Status":"passing"}`, 2000) + `]}`},
			{"PUT", "/v1/txn", "[" + numbered(service, 128) + "]"},
			{"PUT", "/v1/config", fmt.Sprintf(intentions, "a")},
			{"POST", "/ui/dc1/config", formOf(fmt.Sprintf(intentions, "b"))},
			{"PUT", "/v1/config", `{"Kind":"service-resolver","Name":"a","Subsets":{` +
				numbered(`"v#":{"Filter":"Service.Meta.version == v# and (a in Service.Tags or b in Service.Tags)"}`, 100) + `}}`},
			{"PUT", "/v1/acl/policy", `{"Name":"a","Rules":"` + numbered(`service \"service-#\" { policy = \"write\" }`, 10_000) + `"}`},
			{"GET", "/v1/catalog/nodes?filter=" + url.QueryEscape(strings.ReplaceAll(numbered(`Node == "node-#"`, 1000), ",", " or ")), ""},
		} {
			if r := n.Do(strings.Join(tt[:], " "), header); r.Status == 0 || r.Status >= 400 {
				t.Errorf("%s %.40s = %d %.200s, want a status below 400", tt[0], tt[1], r.Status, r.Body)
			}
		}
	})
}
