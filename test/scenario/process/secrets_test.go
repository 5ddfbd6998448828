package process_test

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/model/ca"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestNoSecretsShown gives an agent a marked secret under every key that takes one,
// uses the agent, and searches for the marks in its output: the log, API answers,
// errors, metrics, and the archive of consul debug, which users send to others.
func TestNoSecretsShown(t *testing.T) {
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	const mark = "5ec4e7aa-5ec4-4e7a-8ec4"
	secret := func(n int) string { return fmt.Sprintf("%s-%012d", mark, n) }
	const key = "c2VjcmV0LWdvc3NpcC1rZXktMTIzNDU2Nzg5MGFiY2Q=" // 32 bytes, beginning with "secret-gossip"
	management := secret(1)
	_, caKey, err := ca.NewKey("ec", 256)
	if err != nil {
		t.Fatal(err)
	}
	config := harness.Write(t, filepath.Join(dir, "a.hcl"), fmt.Sprintf(`
log_level = "TRACE"
encrypt   = %q
acl {
  enabled        = true
  default_policy = "deny"
  enable_token_persistence = true
  tokens {
    initial_management = %q
    agent_recovery     = %q
    agent              = %q
    default            = %q
    dns                = %q
    replication        = %q
    config_file_service_registration = %q
  }
}
service {
  name  = "web"
  token = %q
  check {
    http     = "http://127.0.0.1:1/"
    interval = "1s"
    header   = { Authorization = ["Bearer %s"] }
  }
}
connect { ca_config { private_key = %q } }
watches = [{ type = "services" token = %q handler_type = "script" args = ["/bin/true"] }]
audit {
  enabled = true
  sink "file" { type = "file" path = %q rotate_bytes = 1000000 }
}
`, key, management, secret(2), secret(3), secret(4), secret(5), secret(6), secret(7), secret(8), secret(9), caKey, secret(10), filepath.Join(dir, "audit.json")))
	p := lab.Spawn(t, bin, addr, dir, "-config-file="+config)
	p.Client.AddHeader("X-Consul-Token", management)
	harness.Await(t, "an agent that accepts its management token", func() bool {
		_, err := p.Register("ext")
		return err == nil
	})
	said := map[string]string{}
	ask := func(method, path, token, body string) {
		t.Helper()
		req, err := http.NewRequest(method, "http://"+addr+":8500"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			req.Header.Set("X-Consul-Token", token)
		}
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		name := method + " " + path + " " + token
		said[name] = fmt.Sprint(r.Status, r.Header, string(text))
		if path == "/v1/agent/self" && r.StatusCode != http.StatusOK {
			t.Errorf("%s = %s, want 200", name, said[name])
		}
	}
	unknown := secret(99)
	for _, token := range []string{management, unknown} {
		for _, path := range []string{
			"/v1/agent/self", "/v1/agent/host", "/v1/agent/metrics", "/v1/agent/metrics?format=prometheus", "/v1/agent/checks",
			"/v1/connect/ca/configuration", "/v1/connect/ca/roots", "/v1/agent/connect/ca/roots", "/v1/internal/connect/ca/status",
			"/v1/agent/members", "/v1/catalog/nodes", "/v1/health/state/any", "/v1/kv/none", "/v1/acl/info/" + unknown,
			"/v1/catalog/nodes?index=x&token=" + unknown, "/v1/catalog/nodes?filter=%zz&token=" + unknown,
		} {
			if token == management || path != "/v1/agent/self" {
				ask(http.MethodGet, path, token, "")
			}
		}
		ask(http.MethodPut, "/v1/catalog/register", token, `{"Node": 7}`)
		ask(http.MethodPut, "/v1/agent/token/default", token, `{"Token": "`+secret(11)+`"`)
		ask(http.MethodPut, "/v1/connect/ca/configuration", token,
			`{"Provider": "vault", "Config": {"Address": "http://`+addr+`:1", "RootPKIPath": "a", "IntermediatePKIPath": "b", "Token": "`+secret(14)+`"}}`)
		ask(http.MethodPut, "/v1/agent/reload", token, "")
	}
	ask(http.MethodPut, "/v1/agent/token/default", management, `{"Token": "`+secret(12)+`"}`)
	ask(http.MethodPut, "/v1/acl/login", "", `{"AuthMethod": "none", "BearerToken": "`+secret(13)+`"}`)
	ask(http.MethodPut, "/v1/dns/zones/corp.example", management, "")
	var tsig struct{ Secret string }
	if _, err := p.Client.Raw().Write("/v1/dns/keys/k", map[string]string{"Zone": "corp.example"}, &tsig, nil); err != nil {
		t.Fatal(err)
	}
	ask(http.MethodGet, "/v1/dns/keys", management, "")
	ask(http.MethodPut, "/v1/dns/keys/k", management, `{"Zone": "corp.example"}`)
	ask(http.MethodDelete, "/v1/dns/keys/k", management, "")

	bundle := filepath.Join(dir, "bundle")
	cmd := exec.CommandContext(t.Context(), bin, "debug", "-http-addr="+addr+":8500", "-duration=11s", "-interval=6s",
		"-capture=agent", "-capture=host", "-capture=members", "-capture=metrics", "-capture=logs", "-output="+bundle)
	cmd.Env = append(os.Environ(), "CONSUL_HTTP_TOKEN="+management)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("debug: %v\n%s", err, out)
	}
	said["consul debug"] = string(out)
	files := unpacked(t, bundle+".tar.gz")
	if len(files) < 4 {
		t.Errorf("the archive has only %d files", len(files))
	}
	for name, text := range files {
		said["bundle: "+name] = text
	}
	for _, name := range []string{"log", "audit.json"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || len(text) == 0 {
			t.Fatalf("%s: %d bytes, %v", name, len(text), err)
		}
		said["file: "+name] = string(text)
	}
	for name, text := range said {
		for _, bad := range []string{mark, key, "secret-gossip", "PRIVATE KEY", tsig.Secret} {
			if i := strings.Index(text, bad); i >= 0 {
				t.Errorf("%s shows %q: ...%s...", name, bad, text[max(0, i-200):min(len(text), i+100)])
			}
		}
	}
}

// unpacked returns the files of a .tar.gz archive by name.
func unpacked(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		files[h.Name] = string(text)
	}
}
