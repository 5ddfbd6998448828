package command

import (
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

func savedLocalSecret(t *testing.T, addrs ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	s := identity.NewLocalSecret(&trust.Machine{Name: "web-1", Site: trust.Site{Datacenter: "ams"}})
	s.Addresses = addrs
	if err := s.Save(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func requestTo(host string) *http.Request {
	return &http.Request{URL: &url.URL{Scheme: "http", Host: host}}
}

func TestLocalSecretGoesOnlyToItsAgent(t *testing.T) {
	s := localSecretSender{dir: savedLocalSecret(t, "127.0.0.1:8500", "[::]:8501", "0.0.0.0:8502", "/run/consul/http.sock")}
	for host, want := range map[string]bool{
		"127.0.0.1:8500": true, "127.0.0.1:8501": true, "[::1]:8501": true, "127.0.0.1:8502": true, "/run/consul/http.sock": true,
		"localhost:8500": false, "[::1]:8500": false, "127.0.0.2:8500": false, "127.0.0.1:18500": false, "10.0.0.1:8501": false,
		"[::1]:8502": false, "/tmp/http.sock": false,
	} {
		if got := s.secretFor(requestTo(host)) != nil; got != want {
			t.Errorf("%s gets the secret: %t, want %t", host, got, want)
		}
	}
	s.proxy = http.ProxyURL(&url.URL{Host: "proxy.example:3128"})
	if s.secretFor(requestTo(local)) != nil {
		t.Error("a proxy gets the secret")
	}
}

func TestRootFindsItsAgent(t *testing.T) {
	saved := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(saved, []byte("management\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ listeners, named, token, want, wantToken string }{
		{listeners: "127.0.0.1:8555 " + local, want: local, wantToken: "management"},
		{listeners: "127.0.0.1:8555 127.0.0.1:8501", want: "127.0.0.1:8555"},
		{listeners: "10.0.0.1:8555 [::1]:8555", want: "[::1]:8555"},
		{listeners: "0.0.0.0:8555", want: "127.0.0.1:8555"},
		{listeners: "10.0.0.1:8555 /run/other.sock", want: clientDefault},
		{listeners: "10.0.0.1:8500", named: local, want: local},
		{listeners: "0.0.0.0:8500", want: local, wantToken: "management"},
		{listeners: "127.0.0.1:8555", named: "localhost:8555", want: "127.0.0.1:8555"},
		{listeners: "127.0.0.1:8555", named: "localhost:8556", want: "localhost:8556"},
		{listeners: "127.0.0.1:8555", token: "given", want: clientDefault, wantToken: "given"},
	} {
		cfg := &api.Config{Address: cmp.Or(c.named, clientDefault), Token: c.token}
		dir := savedLocalSecret(t, strings.Fields(c.listeners)...)
		useOwnAgent(cfg, dir, c.named != "")
		if new(Command).useSavedToken(cfg, saved, dir); cfg.Address != c.want || cfg.Token != c.wantToken {
			t.Errorf("%+v: the command sends %q to %s", c, cfg.Token, cfg.Address)
		}
	}
}

// TestRootNeedsNoTokenAtAnotherPort expects no warning about a missing token, and advice that works there.
func TestRootNeedsNoTokenAtAnotherPort(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Consul-Default-Acl-Policy", "deny")
		_, _ = io.WriteString(w, "[]")
	}))
	defer agent.Close()
	addr := agent.Listener.Addr().String()
	t.Setenv(IdentityDirEnv, savedLocalSecret(t, addr))
	var errs strings.Builder
	c := (&App{Out: io.Discard, Err: &errs}).New("consul list", "", "").WithClient(false)
	c.DoWithClient(func(client *api.Client) error { _, err := client.Catalog().Datacenters(); return err })
	if code := c.Run(nil); code != 0 || errs.Len() > 0 {
		t.Errorf("exit %d, %q", code, &errs)
	}
	who := asker{own: new(identity.LocalSecret), withheldAt: addr}
	next := who.nextStep("/v1/drain", fault.MissingPermission, acl.Refusal("id", acl.Operator, "", acl.Write))
	if !strings.Contains(next, "-http-addr="+addr+" -token-file="+RootTokenFile) {
		t.Errorf("the advice is %q", next)
	}
}

func TestLocalSecretIsReadWithCare(t *testing.T) {
	other := filepath.Join(savedLocalSecret(t, local), identity.LocalSecretFile)
	content := func(secret, node string) func(string) error {
		text := `{"Secret": "` + secret + `", "Node": "` + node + `", "Datacenter": "ams", "Addresses": ["` + local + `"]}`
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for name, create := range map[string]func(path string) error{
		"a link":                func(path string) error { return os.Symlink(other, path) },
		"a pipe":                func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"a secret with a break": content(`a\nb`, "web-1"),
		"a name with a command": content("ABCDEFGHIJKLMNOPQRSTUVWXYZ", "a; id"),
	} {
		dir := t.TempDir()
		if err := create(filepath.Join(dir, identity.LocalSecretFile)); err != nil {
			t.Fatal(err)
		}
		if (localSecretSender{dir: dir}).secretFor(requestTo(local)) != nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestNamedTokenHasOnlyItsOwnRights(t *testing.T) {
	for _, c := range []struct{ env, flag, token, file, want string }{
		{want: IdentityDir},
		{token: "given"},
		{file: RootTokenFile},
		{env: "/lab/identity", want: "/lab/identity"},
		{env: "/lab/identity", file: "/lab/token", want: "/lab/identity"},
		{env: "/lab/identity", file: "/lab/token", flag: "given", token: "given"},
		{env: "/lab/identity", file: "/other/token"},
	} {
		t.Setenv(IdentityDirEnv, c.env)
		if got := ownIdentityDir(&api.Config{Token: c.token, TokenFile: c.file}, c.flag); got != c.want {
			t.Errorf("ownIdentityDir for %+v = %q", c, got)
		}
	}
}
