package command

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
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
	cfg := &api.Config{Address: clientDefault}
	if useLoopback(cfg, s.dir); cfg.Address != local {
		t.Errorf("the default address has become %s, want %s", cfg.Address, local)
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
