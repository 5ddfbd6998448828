package authority_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"consul.internal/mesh/authority/vault"
	"consul.internal/model/ca"
)

var realVault = flag.String("ca.vault", "", "address of a new Vault in dev mode, with the root token "+rootToken+", in place of the mock")

const rootToken = "test-root"

// TestVault moves a cluster to Vault and back, with the policy that the manual gives.
func TestVault(t *testing.T) {
	address := *realVault
	if address == "" {
		mock := httptest.NewServer(&mockVault{tokens: map[string]values{}, mounts: map[string]*mockMount{}})
		t.Cleanup(mock.Close)
		address = mock.URL
	}
	admin := func(path string, body values) string {
		data, _ := json.Marshal(body)
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, address+"/v1/"+path, bytes.NewReader(data))
		req.Header.Set("X-Vault-Token", rootToken)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		defer resp.Body.Close()
		data, _ = io.ReadAll(resp.Body)
		if resp.StatusCode >= 300 {
			t.Fatalf("%s: %s", path, data)
		}
		return string(data)
	}
	page, err := os.ReadFile("../../docs/ca.md")
	must(t, err)
	policy := strings.Join(regexp.MustCompile(`(?m)^path ".*\n`).FindAllString(string(page), -1), "")
	without := func(path string) {
		admin("sys/policies/acl/mesh", values{"policy": strings.ReplaceAll(policy, path, "unused")})
	}
	without("nothing")
	config := func(token string, renewable bool) values {
		admin("auth/token/create", values{"id": token, "policies": []string{"mesh"}, "ttl": "1h", "renewable": renewable})
		return values{"Address": address, "Token": token, "RootPKIPath": "mesh-root/", "IntermediatePKIPath": "/mesh-dc1"}
	}

	d := newWorld(t).datacenter("dc1")
	builtin := d.agent().roots()
	must(t, d.configure(ca.Vault, config("secret-1", true)))
	a := d.agent()
	inVault := a.roots()
	must(t, errors.Join(verify(a.leaf("web"), builtin), verify(a.leaf("a,b c*"), inVault), verify(d.datacenter("dc2").agent().leaf("db"), inVault)))
	if text := fmt.Sprint(d.stored()); strings.Contains(text, "PRIVATE KEY") {
		t.Error("the state has a key")
	}
	for !strings.Contains(admin("auth/token/lookup", values{"token": "secret-1"}), "last_renewal_time") {
		// The leader renews the token as soon as it is stored.
	}

	without("mesh-dc1/*")
	wantError(t, a.refusal("lost-right"), `needs the capability "update" on path "mesh-dc1/`)
	without("sign-self-issued")
	wantError(t, d.configure(ca.Consul, nil), `also needs "sudo"`)
	without("nothing")

	admin("auth/token/revoke", values{"token": "secret-1"})
	wantError(t, a.refusal("lost-token"), "has expired or was revoked")
	wantError(t, errors.New(d.lead().Probe(t.Context()).CannotSign), "consul connect ca set-config")
	must(t, verify(a.leaf("web"), inVault))
	must(t, d.configure(ca.Vault, config("secret-2", false)))
	must(t, verify(a.leaf("new-token"), inVault))
	if !d.stored().Roots.Same(&inVault.Roots) || d.lead().Probe(t.Context()).CannotSign != "" {
		t.Error("a new token has changed the roots, or has not ended the failure")
	}
	settings, _ := d.stored().Config.Settings()
	_, err = vault.New(settings).KeepAccess(t.Context())
	wantError(t, err, "cannot be renewed")

	larger := d.stored().Config.Shown().Config
	larger["PrivateKeyBits"] = 384 // a second intermediate in the mount
	must(t, d.configure(ca.Vault, larger))
	must(t, verify(a.leaf("second"), inVault))
	must(t, d.configure(ca.Consul, nil))
	must(t, verify(a.leaf("back"), inVault))
	for _, line := range d.logs.All() {
		if strings.Contains(fmt.Sprint(line.ContextMap()), "secret-") {
			t.Errorf("the log has the token: %v", line)
		}
	}
}
