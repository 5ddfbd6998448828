package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/test/harness"
)

// redirect runs a command line with its output in a file of mode 0644 that belongs to owner. It returns the file's mode afterwards.
func redirect(t *testing.T, line string, owner int) (mode fs.FileMode, out, errs string) {
	t.Helper()
	f := harness.Good(os.Create(filepath.Join(t.TempDir(), "out")))(t)
	defer f.Close()
	harness.Must(t, f.Chmod(0o644), f.Chown(owner, -1))
	var text strings.Builder
	if code := commands().Run(&command.App{In: strings.NewReader(""), Out: f, Err: &text}, "", strings.Fields(line)); code != 0 {
		t.Errorf("%s: exit %d\n%s", line, code, &text)
	}
	return harness.Good(f.Stat())(t).Mode(), string(harness.Good(os.ReadFile(f.Name()))(t)), text.String()
}

func TestRedirectedSecretsArePrivate(t *testing.T) {
	const id = "0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10"
	const token, query = `{"AccessorID": "` + id + `", "SecretID": "secret"}`, `[{"ID": "` + id + `", "Name": "q", "Token": "secret"}]`
	commandtest.Answering(t, map[string]string{
		"/v1/acl/bootstrap": token, "/v1/acl/token": token, "/v1/acl/token/self": token, "/v1/acl/tokens": "[" + token + "]",
		"/v1/acl/token/" + id: token, "/v1/acl/token/" + id + "/clone": token, "/v1/acl/auth-method/m": `{"Name": "m"}`,
		"/v1/operator/keyring": `[{"Keys": {"secret": 1}}]`, "/v1/enrolment/invite": `{"Code": "secret"}`,
		"/v1/dns/keys/k": `{"Name": "k.", "Secret": "secret"}`,
		"/v1/query":      query, "/v1/query/" + id: query, "/v1/catalog/datacenters": `["dc1"]`,
	})
	for line, want := range map[string]fs.FileMode{
		"keygen": 0o600, "keyring -list": 0o600, "keyring -list -format=json": 0o600, "invite": 0o600, "acl bootstrap": 0o600,
		"acl token create -service-identity=web -format=json": 0o600, "acl token read -self": 0o600, "acl token list": 0o600,
		"acl token clone -accessor-id=" + id: 0o600, "acl token update -description=d -accessor-id=" + id: 0o600,
		"acl auth-method read -name=m": 0o600, "query read q": 0o600, "query list -format=json": 0o600,
		"dns key create -zone=corp.example k": 0o600, "dns key create -zone=corp.example -format=json k": 0o600,
		"query list": 0o644, "catalog datacenters": 0o644,
	} {
		if mode, _, _ := redirect(t, line, -1); mode != want {
			t.Errorf("%s leaves its output with mode %v, want %v", line, mode, want)
		}
	}
}

func TestRedirectedSecretInAnotherUsersFile(t *testing.T) {
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "a file of another user needs root")
	}
	t.Setenv("SUDO_UID", "4242")
	if mode, _, errs := redirect(t, "keygen", 4242); mode != 0o600 || errs != "" {
		t.Errorf("the file of the user who ran sudo has mode %v after %q, want 0600 and no warning", mode, errs)
	}
	if mode, out, errs := redirect(t, "keygen", 4243); mode != 0o644 || out == "" || !strings.Contains(errs, "belongs to user 4243") {
		t.Errorf("a stranger's file has mode %v and %q after %q, want 0644, the key and a warning", mode, out, errs)
	}
}
