package snapshot

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"consul.internal/cmd/consul/commandtest"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/backup"
	"consul.internal/test/harness"
)

const root = "5ec4e700-0000-4000-8000-000000000001"

// site is a server with ACLs in a process of its own.
type site struct {
	harness.Agent
	t *testing.T
}

func startSite(t *testing.T, hcl string) *site {
	s := &site{t: t}
	s.Start(t, "-server", "-bootstrap", "-data-dir=data", "-hcl="+hcl,
		fmt.Sprintf(`-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = %q, agent = %[1]q } }`, root))
	harness.Eventually(t, "the management token", func(context.Context) error { return s.try(root, "GET", "/v1/acl/tokens", "", nil) })
	return s
}

func (s *site) try(token, method, path, body string, out any) error {
	client := consulhttp.Client{URL: "http://" + s.Addr + ":8500", Token: token, Transport: http.DefaultTransport}
	_, err := client.Do(s.t.Context(), method, path, []byte(body), out)
	return err
}

// do sends a request, and returns the ID in the answer, if it has one.
func (s *site) do(method, path, format string, args ...any) string {
	s.t.Helper()
	var out json.RawMessage
	if err := s.try(root, method, path, fmt.Sprintf(format, args...), &out); err != nil && !errors.Is(err, io.EOF) {
		s.t.Fatalf("request %s %s failed: %v", method, path, err)
	}
	var ids struct{ ID, AccessorID string }
	_ = json.Unmarshal(out, &ids) // not every answer is an object
	return ids.ID + ids.AccessorID
}

// read returns the answers for paths, without the fields that every write changes.
func (s *site) read(paths ...string) (text string) {
	s.t.Helper()
	for _, path := range paths {
		var out json.RawMessage
		if err := s.try(root, "GET", path, "", &out); err != nil {
			out = []byte(err.Error())
		}
		text += regexp.MustCompile(`"(CreateIndex|ModifyIndex|CreateTime|Hash)":[^,}]*`).ReplaceAllString(string(out), "") + "\n"
	}
	return text
}

func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), s.Binary, args...)
	cmd.Dir, cmd.Env = s.Dir, append(os.Environ(), "CONSUL_HTTP_ADDR="+s.Addr+":8500", "CONSUL_HTTP_TOKEN="+root)
	return cmd
}

// run runs a command line, and checks its exit code and output.
func (s *site) run(code int, line string, want ...string) string {
	s.t.Helper()
	cmd := s.command(strings.Fields(line)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("%s: %v, want exit code %d\n%s", line, err, code, out)
	}
	for _, text := range want {
		if !strings.Contains(string(out), text) {
			s.t.Errorf("%s: %q is missing in\n%s", line, text, out)
		}
	}
	return string(out)
}

func (s *site) fillKeys(n int) {
	for ; n > 0; n -= 50 {
		var ops []string
		for i := n - 50; i < n; i++ {
			ops = append(ops, fmt.Sprintf(`{"KV": {"Verb": "set", "Key": "app/%d", "Value": "%04d", "Flags": %[1]d}}`, i, i))
		}
		s.do("PUT", "/v1/txn", "[%s]", strings.Join(ops, ","))
	}
}

// TestUndoDeletedKeys undoes a recursive delete from an automatic backup, while other keys are written.
func TestUndoDeletedKeys(t *testing.T) {
	s := startSite(t, `snapshots { interval = "1s", retain = 1000 }`)
	s.fillKeys(1000)
	s.do("PUT", "/v1/kv/app/large", "%s", strings.Repeat("x", 400<<10))
	s.do("PUT", "/v1/kv/app/b%FCro", "not UTF-8")
	s.do("PUT", "/v1/kv/other/counter", "old")
	var last []struct{ ModifyIndex uint64 }
	if err := s.try(root, "GET", "/v1/kv/other/counter", "", &last); err != nil {
		t.Fatal(err)
	}
	var list backup.List
	harness.Await(t, "a backup with the keys", func() bool {
		err := json.Unmarshal([]byte(s.run(0, "snapshot list -format=json")), &list)
		return err == nil && len(list.Archives) > 0 && list.Archives[0].Index >= last[0].ModifyIndex
	})
	before := s.read("/v1/kv/app/?recurse", "/v1/kv/app/b%FCro")

	var written atomic.Int64
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	wg.Go(func() {
		for !stop.Load() {
			n := fmt.Sprint(written.Load() + 1)
			if err := errors.Join(s.try(root, "PUT", "/v1/kv/other/n/"+n, n, nil), s.try(root, "PUT", "/v1/kv/other/counter", n, nil)); err != nil {
				t.Errorf("a write beside the restore: %v", err)
				return
			}
			written.Add(1)
		}
	})
	harness.Await(t, "writes before the restore", func() bool { return written.Load() > 0 })
	s.run(0, "kv delete -recurse app/")
	s.run(0, "snapshot restore -only=keys -prefix=app/ "+list.Archives[0].File, `create: keys "app/0"`, "Changed: 1002. Skipped: 0. Blocked: 0.")
	during := written.Load()
	harness.Await(t, "writes after the restore", func() bool { return written.Load() > during })
	stop.Store(true)
	wg.Wait()

	if s.read("/v1/kv/app/?recurse", "/v1/kv/app/b%FCro") != before {
		t.Error("the keys differ from those before the delete")
	}
	var others []string
	if err := s.try(root, "GET", "/v1/kv/other/n/?keys", "", &others); err != nil || int64(len(others)) != written.Load() {
		t.Errorf("%d of %d other keys are left: %v", len(others), written.Load(), err)
	}
	s.run(0, "kv get other/counter", fmt.Sprintln(written.Load()))
}

func TestRestoreKeys(t *testing.T) {
	s := startSite(t, "")
	session := s.do("PUT", "/v1/session/create", `{"LockDelay": "1ms", "NodeChecks": []}`)
	for _, key := range []string{"app/changed", "app/locked-now", "app/locked-then?acquire=" + session, "apple"} {
		s.do("PUT", "/v1/kv/"+key, "old")
	}
	s.run(0, "snapshot save a.snap")
	s.do("DELETE", "/v1/kv/app/locked-then", "")
	for _, key := range []string{"app/changed", "app/new", "app/n%FC", "app/locked-now?acquire=" + session, "app/lock?acquire=" + session, "apple"} {
		s.do("PUT", "/v1/kv/"+key, "new")
	}
	const restore = "snapshot restore -only=keys -prefix=app/ "
	before := s.read("/v1/kv/?recurse")
	s.run(0, restore+"-prune -dry-run a.snap", `update: keys "app/changed": Value`, `delete: keys "app/new"`, `skip: keys "app/lock": a session`,
		`skip: keys "app/locked-now": a session holds its lock`, `skip: keys "app/locked-then": in the archive a session holds its lock`)
	s.run(1, "snapshot restore -only=keys -prefix=pap/ a.snap", `no key that begins with "pap/"`)
	whole, err := os.ReadFile(filepath.Join(s.Dir, "a.snap"))
	if err = errors.Join(err, os.WriteFile(filepath.Join(s.Dir, "cut.snap"), whole[:len(whole)-4], 0o600)); err != nil {
		t.Fatal(err)
	}
	s.run(1, restore+"-prune cut.snap", "unexpected EOF", "Nothing was changed")
	if s.read("/v1/kv/?recurse") != before {
		t.Fatal("a dry run or a damaged archive has changed keys")
	}
	s.run(0, restore+"-backup=b.snap a.snap", `only here: keys "app/new"`, "Changed: 1. Skipped: 2.",
		"To go back: consul snapshot restore -only=keys -prefix=app/ b.snap")
	s.run(0, "kv get app/new", "new")
	s.run(0, restore+"-prune a.snap", "Changed: 2. Skipped: 3.")
	if got := s.run(0, "kv get -recurse"); got != "app/changed:old\napp/lock:new\napp/locked-now:new\napple:new\n" {
		t.Errorf("keys:\n%s", got)
	}
	s.do("PUT", "/v1/kv/consul-migrate/record/keys", "new")
	s.run(0, "snapshot restore -only=keys -prune a.snap", `update: keys "apple"`, "Changed: 1.")
	s.run(0, "snapshot restore -only=keys -prune -prefix=consul-migrate/record/ a.snap", "Changed: 1.")
}

// TestRestoreInterrupted stops a restore after its first transaction, and repeats it while a key is written.
func TestRestoreInterrupted(t *testing.T) {
	s := startSite(t, "")
	s.fillKeys(200)
	before := s.read("/v1/kv/?recurse")
	s.run(0, "snapshot save a.snap")
	s.run(0, "kv delete -recurse app/")
	agent := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Addr + ":8500"})
	var txns atomic.Int32
	var repeated atomic.Bool
	var intrude sync.Once
	passed := make(chan struct{})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/txn":
		case repeated.Load():
			intrude.Do(func() {
				if err := s.try(root, "PUT", "/v1/kv/app/new", "newer", nil); err != nil {
					t.Error(err)
				}
			})
		case txns.Add(1) == 1:
			defer close(passed)
		default:
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			return
		}
		agent.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	var out strings.Builder
	cmd := s.command("snapshot", "restore", "-http-addr="+proxy.URL, "-only=keys", "a.snap")
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	<-passed
	err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait())
	if cmd.ProcessState.ExitCode() != 1 || !regexp.MustCompile("interrupted.*repeat the command").MatchString(out.String()) {
		t.Fatalf("the interrupted command ended with %v, want exit status 1 and advice to repeat it:\n%s", err, &out)
	}
	if n := strings.Count(s.run(0, "kv get -keys app/"), "\n"); n == 0 || n == 200 {
		t.Fatalf("%d keys after the interruption", n)
	}
	s.run(0, "snapshot restore -only=keys a.snap")
	if s.read("/v1/kv/?recurse") != before {
		t.Error("the keys differ after the second restore")
	}
	s.do("PUT", "/v1/kv/app/new", "new")
	repeated.Store(true)
	s.run(2, "snapshot restore -only=keys -prune -http-addr="+proxy.URL+" a.snap", `blocked: keys "app/new": it was written or locked`)
	s.run(0, "kv get app/new", "newer")
}

func TestRestoreKeepsIDs(t *testing.T) {
	s := startSite(t, "")
	public, _, _ := ed25519.GenerateKey(nil)    // cannot fail
	der, _ := x509.MarshalPKIXPublicKey(public) // likewise
	policy := s.do("PUT", "/v1/acl/policy", `{"Name": "p", "Rules": "key_prefix \"\" { policy = \"read\" }"}`)
	gone := s.do("PUT", "/v1/acl/policy", `{"Name": "gone"}`)
	role := s.do("PUT", "/v1/acl/role", `{"Name": "r", "Policies": [{"Name": "p"}, {"Name": "gone"}]}`)
	s.do("DELETE", "/v1/acl/policy/"+gone, "")
	kept := s.do("PUT", "/v1/acl/token", `{"Roles": [{"Name": "r"}], "ExpirationTTL": "2h"}`)
	revoked := s.do("PUT", "/v1/acl/token", `{"Description": "ci", "Policies": [{"Name": "p"}], "ExpirationTTL": "2h", "Local": true,
		"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}`)
	method := fmt.Sprintf(`"Type": "jwt", "MaxTokenTTL": "1h", "Config": {"JWTSupportedAlgs": ["EdDSA"], "JWTValidationPubKeys": [%q]}`,
		pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	s.do("PUT", "/v1/acl/auth-method", `{"Name": "m", %s}`, method)
	const binding = `{"AuthMethod": %q, "BindType": "role", "BindName": "r"}`
	s.do("PUT", "/v1/acl/binding-rule", binding, "m")
	named := s.do("POST", "/v1/query", `{"Name": "q", "Service": {"Service": "web"}}`)
	unnamed := s.do("POST", "/v1/query", `{"Token": "secret", "Service": {"Service": "db"}}`)
	s.do("PUT", "/v1/config", `{"Kind": "service-defaults", "Name": "z", "Protocol": "http"}`)
	s.do("PUT", "/v1/config", `{"Kind": "ingress-gateway", "Name": "in", "Listeners": [{"Port": 80, "Protocol": "http", "Services": [{"Name": "z"}]}]}`)
	s.do("PUT", "/v1/config", `{"Kind": "service-resolver", "Name": "z", "ConnectTimeout": "3s"}`)
	s.do("PUT", "/v1/config", `{"Kind": "mesh", "TransparentProxy": {"MeshDestinationsOnly": true}}`)
	intention := s.do("POST", "/v1/connect/intentions", `{"SourceName": "a", "DestinationName": "b", "Action": "deny", "Meta": {"x": "y"}}`)
	all := []string{"/v1/acl/policies", "/v1/acl/policy/" + policy, "/v1/acl/roles", "/v1/acl/tokens", "/v1/acl/auth-methods", "/v1/acl/auth-method/m",
		"/v1/acl/binding-rules", "/v1/query", "/v1/connect/intentions/" + intention, "/v1/config/ingress-gateway", "/v1/config/mesh",
		"/v1/config/service-defaults", "/v1/config/service-resolver"}
	before := s.read(all...)
	s.run(0, "snapshot save a.snap")
	const restore = "snapshot restore -only=acls,queries,config-entries "
	s.run(0, restore+"-prune a.snap", "Nothing to restore")

	for _, path := range []string{"acl/policy/" + policy, "acl/role/" + role, "acl/token/" + revoked, "acl/auth-method/m", "query/" + named,
		"query/" + unnamed, "connect/intentions/" + intention, "config/ingress-gateway/in", "config/service-defaults/z",
		"config/service-resolver/z", "config/mesh/mesh"} {
		s.do("DELETE", "/v1/"+path, "")
	}
	s.do("PUT", "/v1/acl/token/"+kept, `{"Description": "changed"}`)
	s.do("PUT", "/v1/acl/token", `{"Description": "new"}`)
	s.do("PUT", "/v1/acl/auth-method", `{"Name": "new", %s}`, method)
	s.do("PUT", "/v1/acl/binding-rule", binding, "new")
	s.do("POST", "/v1/query", `{"Name": "Q", "Service": {"Service": "other"}}`)
	out := s.run(2, restore+"a.snap", `blocked: queries "q": a newer entry has its name`, revoked+` ci": it was deleted`, "Skipped: 1. Blocked: 1.")
	if strings.Contains(out, unnamed) || strings.Contains(out, root) || strings.Contains(s.read("/v1/acl/tokens"), revoked) {
		t.Errorf("a secret was shown, or a token came back without -force:\n%s", out)
	}
	s.run(0, restore+"-prune -force a.snap", `delete: auth-methods "new": its binding rules`, "Changed: 6. Skipped: 0. Blocked: 0.")
	if after := s.read(all...); after != before {
		t.Errorf("after the restore:\n%s\nbefore:\n%s", after, before)
	}

	// A token that is newer than the archive survives its own -prune, and only acl:write may choose IDs.
	const own, weak = "5ec4e700-0000-4000-8000-000000000002", "5ec4e700-0000-4000-8000-000000000003"
	s.do("PUT", "/v1/acl/policy", `{"Name": "admin", "Rules": "acl = \"write\""}`)
	s.do("PUT", "/v1/acl/role", `{"Name": "admin", "Policies": [{"Name": "admin"}]}`)
	s.do("PUT", "/v1/acl/token", `{"SecretID": %q, "Roles": [{"Name": "admin"}]}`, own)
	s.run(0, restore+"-prune -token="+own+" a.snap", `skip: policies "admin": this command's token needs it`, "Skipped: 3.")
	s.do("PUT", "/v1/acl/policy", `{"Name": "weak", "Rules": "mesh = \"write\"\nquery_prefix \"\" { policy = \"write\" }"}`)
	s.do("PUT", "/v1/acl/token", `{"SecretID": %q, "Policies": [{"Name": "weak"}]}`, weak)
	s.run(1, restore+"-token="+weak+" a.snap", "management token", "Nothing was changed")
	const query = `{"Name": "x", "Service": {"Service": "web"}}`
	for _, tt := range []struct{ token, path, body, want string }{
		{weak, "/v1/query/" + gone + "?restore", query, "acl:write"},
		{weak, "/v1/config?restore", `{"Kind": "mesh"}`, "acl:write"},
		{root, "/v1/query/" + gone, query, "non-existent"},
		{root, "/v1/query/q?restore", query, "non-existent"},
		{root, "/v1/acl/policy/" + gone, `{"Name": "x"}`, "cannot find policy"},
		{root, "/v1/acl/role/x?restore", `{"Name": "x"}`, "cannot find role"},
		{root, "/v1/acl/binding-rule/" + gone, fmt.Sprintf(binding, "m"), "cannot find binding rule"},
	} {
		if err := s.try(tt.token, "PUT", tt.path, tt.body, nil); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("PUT %s: %v, want %s", tt.path, err, tt.want)
		}
	}
}

// serveReleasedProvider plays the OpenID provider that the archives name since 0.7.0. A restore by parts writes their auth method,
// and the server then asks the provider for its keys.
func serveReleasedProvider(t *testing.T) {
	const addr = "127.0.9.5:8080" // see test/released/released.py
	key := base64.RawURLEncoding.EncodeToString(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public().(ed25519.PublicKey))
	server := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"1","x":%q}]}`, key)
			return
		}
		fmt.Fprintf(w, `{"issuer":"%s","authorization_endpoint":"%[1]s/auth","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys"}`,
			"http://"+addr)
	})}}
	harness.Eventually(t, "the provider's port", func(context.Context) (err error) { // another copy of this test may hold it
		server.Listener, err = net.Listen("tcp", addr)
		return err
	})
	server.Start()
	t.Cleanup(server.Close)
}

// TestRestorePartOfReleases restores the archives of earlier releases by parts, and compares that with their full restore.
func TestRestorePartOfReleases(t *testing.T) {
	archives, _ := filepath.Glob("../../../test/released/*/state.snap") // the pattern is valid
	if len(archives) < 2 {
		t.Fatalf("archives: %q", archives)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			file, err := filepath.Abs(archive)
			if err != nil {
				t.Fatal(err)
			}
			serveReleasedProvider(t)
			s := startSite(t, "")
			const restore = "snapshot restore -only=keys,acls,queries,config-entries -force "
			s.run(1, restore+file, "another cluster", "Nothing was changed")
			s.run(0, restore+"-other-cluster "+file, "create: keys", "create: policies", "create: tokens", "create: queries", "create: config-entries")
			s.run(0, restore+"-other-cluster "+file, "Nothing to restore")
			paths := []string{"/v1/acl/roles", "/v1/acl/policies", "/v1/acl/binding-rules", "/v1/config/service-defaults"}
			parts := s.read(paths...)
			rebuilt := startSite(t, fmt.Sprintf("restore = %q", file))
			if whole := rebuilt.read(paths...); whole != parts {
				t.Errorf("by parts:\n%s\nwhole:\n%s", parts, whole)
			}
			rebuilt.run(0, restore+"-dry-run "+file) // a cluster that was rebuilt from an archive is no other cluster
		})
	}
}

func TestRestoreFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-only=":                  "-only is empty",
		"-only=keys -prefix=":     "-prefix is empty",
		"-only=catalog":           `there is no kind "catalog"`,
		"-only=acls -prefix=app/": "add keys to -only",
		"-prefix=app/":            "-prefix can only be used with -only",
		"-prune":                  "-prune can only be used with -only",
	} {
		code, _, errs := commandtest.Run(t, Commands(), strings.Fields("snapshot restore "+args+" none.snap")...)
		if code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit code %d, %s", args, code, errs)
		}
	}
}

// TestSnapshotOfConsul gives a snapshot of Consul to everything that takes one.
func TestSnapshotOfConsul(t *testing.T) {
	file, err := filepath.Abs("../../../internal/snapfile/testdata/consul-1.7.3.snap")
	content, readErr := os.ReadFile(file)
	if err = errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	const want = "the snapshot was saved by HashiCorp Consul"
	s := startSite(t, "")
	for _, line := range []string{"snapshot inspect ", "snapshot decode ", "snapshot restore ", "snapshot restore -only=keys ", "migrate ",
		"agent -server -bootstrap -bind=" + harness.Loopback(t) + " -data-dir=new -restore="} {
		s.run(1, line+file, want, "consul migrate 127.0.0.1:18500")
	}
	if err := s.try(root, "PUT", "/v1/snapshot", string(content), nil); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("PUT /v1/snapshot: %v", err)
	}
	s.run(0, "snapshot save own.snap")
	s.run(1, "migrate own.snap", `use "consul snapshot restore"`)
}
