package acl_test

import (
	"crypto/sha256"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/cmd/consul/debug"
	"consul.internal/configs"
	"consul.internal/gossip/cloudjoin"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const secretsFile = "testdata/secrets.hcl"

// planted maps the name of each planted secret to its value.
type planted map[string]string

// plant replaces each <name> in text by the secret of that name.
func (p planted) plant(text string) string {
	return regexp.MustCompile(`<[a-z][\w. ]+>`).ReplaceAllStringFunc(text, func(mark string) string {
		name := strings.Trim(mark, "<>")
		sum := fmt.Sprintf("%x", sha256.Sum256([]byte(name))) // hex digits are valid base64 too
		switch {
		case name == "acl.tokens.initial_management":
			p[name] = lab.RootToken
		case strings.Contains(name, "token"):
			p[name] = strings.Join([]string{sum[:8], sum[8:12], sum[12:16], sum[16:20], sum[20:32]}, "-")
		case strings.HasPrefix(name, "dns_config.transfer"):
			p[name] = sum
		default:
			p[name] = sum[:32]
		}
		return p[name]
	})
}

// search reports each secret in text.
func (p planted) search(t *testing.T, where, text string) {
	t.Helper()
	for name, secret := range p {
		if at := strings.Index(text, secret); at >= 0 {
			t.Errorf("%s shows the secret of %s after %q", where, name, text[max(at-150, 0):at])
		}
	}
}

// TestSecretKeysArePlanted fails for a configuration key that looks as if it could hold a secret, but has none in TestSecretsStayIn.
func TestSecretKeysArePlanted(t *testing.T) {
	suspect := regexp.MustCompile(`token|secret|passw|credential|encrypt$|(^|[._])(key|url|headers?|body|args|command|handler|http)$|url_|_config$`)
	harmless := regexp.MustCompile(`_file$|^(` + strings.Join([]string{
		`acl\.tokens\.managed_service_provider\..*`, // the agent refuses to start with it
		`addresses\.http`,
		`dns_config\.transfer\.notify_key`,   // the name of a key
		`http_config\.response_headers`,      // every client gets them
		`ui_config\.dashboard_url_templates`, // links for the readers of the web UI
		`watches\.key`,                       // of the KV store
	}, "|") + `)$`)
	secrets := planted{}
	secrets.plant(string(harness.Good(os.ReadFile(secretsFile))(t)))
	has := map[string]bool{}
	for name := range secrets {
		key, _, _ := strings.Cut(name, " ")
		has[key] = true
	}
	ofService := regexp.MustCompile(`^services\.checks?\.`) // these have the same type as checks
	for _, k := range configs.Keys() {
		name := ofService.ReplaceAllString(strings.NewReplacer("[]", "", "*", "NAME").Replace(k.Name), "checks.")
		holdsText := strings.Contains(k.Type, "string") || strings.Contains(k.Type, "any")
		if holdsText && suspect.MatchString(name) && !harmless.MatchString(name) && !has[name] {
			t.Errorf("the key %s may hold a secret: plant <%s> in %s, or list the key as harmless", name, name, secretsFile)
		}
	}
}

// secretCheck returns a check in the catalog, whose output quotes its URL as that of consul-esm does.
func secretCheck(id, service, status string) string {
	address := fmt.Sprintf("http://u:<%[1]s password>@MOCK/%[1]s?k=<%[1]s query>", id)
	return fmt.Sprintf(`{"CheckID": %[1]q, "Name": %[1]q, "ServiceID": %[2]q, "Status": %[3]q, "Output": "HTTP GET %[4]s: 429",
		"Definition": {"HTTP": %[4]q, "Header": {"X-Key": ["<%[1]s header>"]}, "Body": "<%[1]s body>"}}`, id, service, status, address)
}

// TestSecretsStayIn plants a distinct secret in each setting and each field of a check that can hold one (rule G20). It searches for
// them in the log, in a debug archive, and in all that a token gets which may read everything. It runs in real time, because checks and
// watch handlers use the kernel.
func TestSecretsStayIn(t *testing.T) {
	secrets := planted{}
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/drop") {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, "Cannot serve "+r.RequestURI, http.StatusInternalServerError)
	}))
	t.Cleanup(mock.Close)
	places := strings.NewReplacer("MOCK", mock.Listener.Addr().String(), "DIR", t.TempDir())
	fill := func(text string) string { return places.Replace(secrets.plant(text)) }

	bin := t.TempDir() // for a provider that quotes its settings
	harness.Must(t, os.Chmod(harness.Write(t, filepath.Join(bin, cloudjoin.Program), "#!/bin/sh\ncat >&2\nexit 1\n"), 0o700))
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))

	file := lab.NewConfigFile(t, fill(string(harness.Good(os.ReadFile(secretsFile))(t))))
	n := lab.LaunchWithACLs(t, harness.Loopback(t), file.Flag())
	m := &matrix{t: t, Agent: n.Agent, API: n.API, url: n.URL, things: map[string]string{"n1": matrixNode, "nobody": matrixNobody}}
	m.things["addr"], m.things["pem"] = n.Addr, publicKey(t)
	for _, name := range []string{"acl.tokens.agent", "checks.token", "services.token", "watches.token", "external_checks.token"} {
		created(n.Client.ACL().TokenCreate(&api.ACLToken{SecretID: secrets[name], Policies: []*api.ACLLink{{Name: "global-management"}}}, nil))(t)
	}
	harness.Must(t, n.Client.Agent().Reload())
	m.makeAccess()
	m.makeEnrolment()
	m.reset()
	secrets["a token"] = m.things["secret"]
	c, root := m.newHTTPClient(), &bearer{secret: lab.RootToken}
	for _, body := range []string{
		`{"Node": "n1", "SkipNodeUpdate": true, "Checks": [` + secretCheck("nc", "", "warning") + "," + secretCheck("sc", "web1", "warning") + `]}`,
		`{"Node": "far", "Address": "127.0.0.1", "NodeMeta": {"external-node": "true"}, "Service": {"Service": "partner"},
			"Check": {"Name": "external", "ServiceID": "partner", "Definition": {"Interval": "1s", "Header": {"X-Key": ["<external header>"]},
			"HTTP": "http://u:<external password>@MOCK/external?k=<external query>"}}}`,
	} {
		row := &httpRow{method: http.MethodPut, path: "/v1/catalog/register", body: fill(body)}
		if a := harness.Good(m.request(c, row, root, ""))(t); a.status != http.StatusOK {
			t.Fatalf("registering %s: %d %s", body, a.status, a.body)
		}
	}
	harness.Within(t, 30*time.Second+harness.Grace(), "failed checks and watch handlers", func() error {
		log, checks := n.Logged(), m.get(c, root, "/v1/health/state/critical")
		handlers, answered := strings.Count(log, "Failed to run watch handler"), strings.Contains(checks, "500 Internal Server Error")
		refused := strings.Contains(checks, "refuses it") // checkers never connect to a loopback address
		return lab.Unless(handlers >= 4 && answered && refused && strings.Contains(checks, "EOF"),
			"%d handlers have failed, and the checks are %s", handlers, checks)
	})

	reader := &bearer{secret: created(n.Client.ACL().TokenCreate(
		&api.ACLToken{Policies: []*api.ACLLink{{Name: "builtin/global-read-only"}}}, nil))(t).SecretID}
	m.searchReplies(secrets, reader)
	m.searchPages(secrets, reader)
	causes := ask(m, rpc.CatalogSummary, &rpc.SummaryRequest{
		ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: reader.secret}}, Query: summary.Query{List: summary.Causes, Size: 99},
	}).Result.Causes
	if len(causes) == 0 {
		t.Error("the summary has no failing check")
	}
	for _, c := range causes {
		secrets.search(t, "the summary", fmt.Sprint(*c.Check))
	}
	searchDebugArchive(t, secrets, n)
	secrets.search(t, "the log", n.Logged())
	m.checkFilters(secrets, reader) // last, because these requests contain secrets, and the debug log quotes requests
}

// get returns the body of the reply to a GET request.
func (m *matrix) get(c *http.Client, b *bearer, path string) string {
	m.t.Helper()
	return harness.Good(m.request(c, &httpRow{method: http.MethodGet, path: path}, b, ""))(m.t).body
}

// searchReplies sends a request to each route, and searches the replies and the errors.
func (m *matrix) searchReplies(secrets planted, reader *bearer) {
	rows := slices.DeleteFunc(readHTTPMatrix(m.t), (*httpRow).profiles)
	for _, path := range []string{
		"/v1/health/service/partner", "/v1/health/service/partner?cached", "/v1/query/q/execute?cached", "/v1/history",
		"/v1/agent/metrics?format=prometheus", "/debug/pprof/goroutine?debug=2", "/ui/dc1/search?q=http",
	} {
		rows = append(rows, &httpRow{method: http.MethodGet, path: path})
	}
	get := `{"Check": {"Verb": "get", "Check": {"Node": "n1", "CheckID": "%s"}}}`
	rows = append(rows, &httpRow{method: http.MethodPut, path: "/v1/txn", body: fmt.Sprintf("["+get+","+get+"]", "nc", "sc")})
	c := m.newHTTPClient()
	for _, r := range rows {
		if strings.Contains(r.path, "/leaf/") {
			continue // needs write, and would wait for the CA
		}
		a := harness.Good(m.request(c, r, reader, ""))(m.t)
		text := fmt.Sprint(a.header) + a.body
		if strings.Contains(r.name(), "{secret}") {
			text = strings.ReplaceAll(text, m.things["secret"], "") // the request has sent it
		}
		secrets.search(m.t, r.name(), text)
	}
}

// searchPages follows the links of the web UI, and searches the pages.
func (m *matrix) searchPages(secrets planted, reader *bearer) {
	link, c := regexp.MustCompile(`href="(/ui/dc1[^"?#]*(\?tab=\w+)?)`), m.newHTTPClient()
	pages := []string{"/ui/dc1/services"}
	for i := 0; i < len(pages); i++ {
		page := m.get(c, reader, pages[i])
		secrets.search(m.t, pages[i], page)
		for _, found := range link.FindAllStringSubmatch(page, -1) {
			if to := html.UnescapeString(found[1]); !slices.Contains(pages, to) {
				pages = append(pages, to)
			}
		}
	}
	if !slices.Contains(pages, "/ui/dc1/services/partner") {
		m.t.Errorf("the links lead only to %v", pages)
	}
}

// checkFilters checks that only a token that may write a check can select it by its secrets.
func (m *matrix) checkFilters(secrets planted, reader *bearer) {
	c, root := m.newHTTPClient(), &bearer{secret: lab.RootToken}
	for path, field := range map[string]string{
		"/v1/health/node/n1": "", "/v1/health/checks/web": "", "/v1/health/state/any": "",
		"/v1/health/service/web": "Checks.", "/v1/internal/ui/nodes": "Checks.",
	} {
		for _, filter := range []string{
			fmt.Sprintf("%sDefinition.Body == %q", field, secrets["sc body"]), fmt.Sprintf("%sOutput matches %q", field, secrets["sc query"]),
		} {
			request := path + "?filter=" + url.QueryEscape(filter)
			if got := m.get(c, root, request); !strings.Contains(got, secrets["sc header"]) {
				m.t.Errorf("GET %s with the management token = %s, want the check with its secrets", request, got)
			}
			if got := strings.TrimSpace(m.get(c, reader, request)); got != "[]" {
				m.t.Errorf("GET %s with a read-only token = %s, want []", request, got)
			}
		}
	}
}

// searchDebugArchive runs "consul debug" with the management token, and searches its files.
func searchDebugArchive(t *testing.T, secrets planted, n *lab.Real) {
	dir := filepath.Join(t.TempDir(), "debug")
	set := command.Set{"debug": func(a *command.App) *command.Command { return debug.Debug(a, time.Second, time.Second) }}
	_, stdout, stderr := commandtest.Run(t, set, "debug", "-http-addr="+n.URL, "-token="+lab.RootToken, "-duration=1s", "-interval=1s",
		"-archive=false", "-output="+dir, "-capture=agent", "-capture=host", "-capture=members", "-capture=metrics", "-capture=logs")
	all := stdout + stderr
	harness.Must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			all += string(harness.Good(os.ReadFile(path))(t))
		}
		return err
	}))
	if !strings.Contains(all, "DebugConfig") {
		t.Errorf("the debug archive lacks the settings: %s %s", stdout, stderr)
	}
	secrets.search(t, "the debug archive", all)
}

// TestSecretsOfChecksNeedWrite checks which token sees the secrets of which check, and that a check cannot be written back without them.
func TestSecretsOfChecksNeedWrite(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := startDenying(t)
		secrets := planted{}
		register := func(checks string) string {
			return `PUT /v1/catalog/register {"Node": "n1", "Address": "10.0.0.1", "Service": {"Service": "web"}, "Checks": ` + checks + "}"
		}
		checks := secrets.plant("[" + secretCheck("nc", "", "passing") + "," + secretCheck("sc", "web", "passing") + "]")
		if status, reply := n.Send(lab.RootToken, register(checks)); status != http.StatusOK {
			t.Fatal(status, reply)
		}
		const reads = `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } key "k" { policy = "write" } `
		const txn = `PUT /v1/txn [{"KV": {"Verb": "set", "Key": "k"}}, {"Check": {"Verb": "get", "Check": {"Node": "n1", "CheckID": "nc"}}},
			{"Check": {"Verb": "get", "Check": {"Node": "n1", "CheckID": "sc"}}}]`
		tokens := map[string]string{}
		for sees, rule := range map[string]string{"none": "", "nc": `node "n1" { policy = "write" }`, "sc": `service "web" { policy = "write" }`} {
			tokens[sees] = n.NewToken(t, sees, reads+rule).SecretID
			for _, request := range []string{"GET /v1/health/node/n1", "GET /v1/health/service/web", txn} {
				_, reply := n.Send(tokens[sees], request)
				for name, secret := range secrets {
					if want := strings.HasPrefix(name, sees+" "); strings.Contains(reply, secret) != want {
						t.Errorf("%s with the rule %q shows %s: %t, want %t", request, rule, name, !want, want)
					}
				}
			}
		}
		_, hidden := n.Send(tokens["none"], "GET /v1/health/checks/web")
		for _, request := range []string{register(hidden), `PUT /v1/txn [{"Check": {"Verb": "set", "Check": ` + hidden[1:strings.LastIndex(hidden, "]")] + "}}]"} {
			if status, reply := n.Send(lab.RootToken, request); status == http.StatusOK || !strings.Contains(reply, "placeholder") {
				t.Errorf("%s = %d %s, want a refusal of the placeholder", request, status, reply)
			}
		}
		if _, c := n.Store.State().NodeChecks(nil, "n1"); slices.ContainsFunc(c, func(c *catalog.Check) bool { return c.Definition.HasPlaceholder() }) {
			t.Error("the catalog contains a placeholder")
		}
	})
}

// TestCheckerGetsSecrets checks that the task of a checker has the real values.
func TestCheckerGetsSecrets(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := startDenying(t)
		const address = "http://u:s3cret@10.0.0.1/ok?k=s3cret"
		status, reply := n.Send(lab.RootToken, `PUT /v1/catalog/register {"Node": "far", "Address": "10.0.0.1", "NodeMeta": {"external-node": "true"},
			"Check": {"Name": "c", "Definition": {"HTTP": "`+address+`", "Header": {"X-Key": ["s3cret"]}}}}`)
		if status != http.StatusOK {
			t.Fatal(status, reply)
		}
		as := rpc.Target{Token: n.NewToken(t, "checker", `node_prefix "" { policy = "write" }`).SecretID}
		cluster.Eventually(time.Minute, "the checker has the task", func() error {
			out, err := rpc.Call(t.Context(), n.Caller, rpc.ExternalTake, &rpc.ExternalTakeRequest{Target: as, Node: n.Name, Room: 1})
			got := fmt.Sprint(out)
			return lab.Unless(strings.Contains(got, address) && strings.Contains(got, "X-Key:[s3cret]"), "got %s, %v", got, err)
		})
	})
}

// TestKeyringReadGetsFingerprints checks that the servers give the gossip keys only to keyring:write.
func TestKeyringReadGetsFingerprints(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := startDenying(t, "-encrypt="+lab.FirstKey)
		for access, want := range map[string]string{"read": "fingerprint:", "write": lab.FirstKey} {
			as := rpc.Target{Token: n.NewToken(t, access, fmt.Sprintf("keyring = %q", access)).SecretID}
			out := harness.Good(rpc.Call(t.Context(), n.Caller, rpc.PoolKeyring, &rpc.KeyringRequest{Target: as, Op: rpc.KeyringList}))(t)
			got := fmt.Sprint(out.Pools)
			if strings.Count(got, want) != 4 || (access == "read" && strings.Contains(got, lab.FirstKey)) {
				t.Errorf("keyring:%s lists %s, want %s as the key and the primary key of both pools", access, got, want)
			}
		}
	})
}
