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

// vaultLab is Vault or its mock, with the policy that the manual gives. Each test has its own mounts and tokens.
type vaultLab struct {
	t                     *testing.T
	address, name, policy string
}

func newVault(t *testing.T, name string) *vaultLab {
	v := &vaultLab{t: t, address: *realVault, name: name}
	if v.address == "" {
		mock := httptest.NewServer(&mockVault{tokens: map[string]values{}, mounts: map[string]*mockMount{}})
		t.Cleanup(mock.Close)
		v.address = mock.URL
	}
	page, err := os.ReadFile("../../docs/guides/mesh.md")
	must(t, err)
	v.policy = strings.ReplaceAll(strings.Join(regexp.MustCompile(`(?m)^path ".*\n`).FindAllString(string(page), -1), ""), "mesh-", name+"-")
	v.without("nothing")
	return v
}

// admin sends a request with the root token, a GET if body is nil.
func (v *vaultLab) admin(path string, body values) string {
	v.t.Helper()
	data, _ := json.Marshal(body)
	req, _ := http.NewRequestWithContext(v.t.Context(), map[bool]string{true: http.MethodGet, false: http.MethodPost}[body == nil],
		v.address+"/v1/"+path, bytes.NewReader(data))
	req.Header.Set("X-Vault-Token", rootToken)
	resp, err := http.DefaultClient.Do(req)
	must(v.t, err)
	defer resp.Body.Close()
	data, _ = io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		v.t.Fatalf("Vault refused the request for %s: %s", path, data)
	}
	return string(data)
}

// without sets the manual's policy without the lines for a path.
func (v *vaultLab) without(path string) {
	v.admin("sys/policies/acl/"+v.name, values{"policy": strings.ReplaceAll(v.policy, path, "unused")})
}

// config returns a configuration with a new token.
func (v *vaultLab) config(token string, renewable bool) values {
	v.admin("auth/token/create", values{"id": token, "policies": []string{v.name}, "ttl": "1h", "renewable": renewable})
	return values{"Address": v.address, "Token": token, "RootPKIPath": v.name + "-root/", "IntermediatePKIPath": "/" + v.name + "-dc1"}
}

// TestVault moves a cluster to Vault and back.
func TestVault(t *testing.T) {
	v := newVault(t, "mesh")
	admin, without, config := v.admin, v.without, v.config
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
	_, err := vault.New(settings, func(string) {}).KeepAccess(t.Context())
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
