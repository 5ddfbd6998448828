package authority_test

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/mesh/authority/vault"
	"consul.internal/model/ca"
)

// warnings counts the provider's warnings in the log that contain a text.
func (w *world) warnings(part string) (n int) {
	for _, line := range w.logs.All() {
		if strings.Contains(fmt.Sprint(line.ContextMap()["warning"]), part) {
			n++
		}
	}
	return n
}

// field returns a text from the data of an answer.
func (v *vaultLab) field(answer, name string) string {
	var out struct{ Data values }
	must(v.t, json.Unmarshal([]byte(answer), &out))
	return fmt.Sprint(out.Data[name])
}

func (v *vaultLab) mount(path, maxTTL string) {
	v.admin("sys/mounts/"+path, values{"type": "pki", "config": values{"max_lease_ttl": maxTTL}})
}

func TestVaultKeepsRole(t *testing.T) {
	v, d := newVault(t, "role"), newWorld(t).datacenter("dc1")
	config := v.config("role-token", true)
	must(t, d.configure(ca.Vault, config))
	if usage := d.agent().leaf("web").TLS.Leaf.KeyUsage; usage&x509.KeyUsageKeyEncipherment != 0 || d.warnings("RFC 8813")+d.warnings("instead of") > 0 {
		t.Errorf("the created role gives the key usage %b; log: %v", usage, d.logs.All())
	}
	v.admin("role-dc1/roles/leaf-cert", values{ // with Vault's default key usages, as release 0.2.0 created it
		"allow_any_name": true, "allowed_uri_sans": "spiffe://*", "key_type": "any", "require_cn": false, "use_csr_sans": false, "max_ttl": "2h",
	})
	before := d.stored().Intermediate
	config["PrivateKeyBits"] = 384
	must(t, d.configure(ca.Vault, config))
	if l := d.agent().leaf("db").TLS.Leaf; d.stored().Intermediate == before || l.NotAfter.Sub(l.NotBefore) > 3*time.Hour {
		t.Errorf("below a new intermediate, a leaf lasts from %s to %s", l.NotBefore, l.NotAfter)
	}
	for _, part := range []string{"longer than permitted maxTTL", "new leaf that ends at", "vault patch role-dc1/roles/leaf-cert"} {
		if n := d.warnings(part); n < 1 || n > 2 { // the leader and the server that the agent asks
			t.Errorf("%d warnings with %q", n, part)
		}
	}
}

func TestVaultRotatesItsRoot(t *testing.T) {
	v, d := newVault(t, "own"), newWorld(t).datacenter("dc1")
	config := v.config("own-0", true)
	v.without("issuer/+") // the policy of release 0.2.0
	must(t, d.configure(ca.Vault, config))
	for i := 1; i <= 2; i++ { // the second new root has the name of the first
		old, issuer := d.agent().roots(), fmt.Sprint("root-", i)
		v.admin("own-root/root/rotate/internal", values{"common_name": "Next", "issuer_name": issuer, "key_type": "ec", "ttl": "80000h"})
		v.admin("own-root/root/replace", values{"default": issuer})
		v.without("issuer/+")
		wantError(t, d.configure(ca.Vault, config), `needs the capability "update" on path "own-root/issuer/`)
		v.without("nothing")
		must(t, verify(d.datacenter(fmt.Sprint("dc", i+1)).agent().leaf("db"), old)) // the mesh's root still signs intermediates

		v.admin("auth/token/revoke", values{"token": config["Token"]})
		config = v.config(fmt.Sprint("own-", i), true)
		must(t, d.configure(ca.Vault, config))
		a := d.agent()
		must(t, errors.Join(verify(a.leaf("web"), old), verify(a.leaf("web"), a.roots())))
		if root, _ := ca.ParseCert(a.roots().Active().RootCert); a.roots().ActiveRootID == old.ActiveRootID || root.Subject.CommonName != "Next" {
			t.Errorf("rotation %d: the active root is %s", i, root.Subject)
		}
	}
}

func TestVaultBelowACompany(t *testing.T) {
	v, d := newVault(t, "below"), newWorld(t).datacenter("dc1")
	v.mount("company", "87600h")
	v.mount("below-next", "87600h")
	v.admin("company/root/generate/internal", values{"common_name": "Company", "key_type": "ec", "ttl": "87600h"})
	csr := v.field(v.admin("below-next/intermediate/generate/internal", values{"common_name": "Mesh", "key_type": "ec"}), "csr")
	signed := v.admin("company/root/sign-intermediate", values{"csr": csr, "common_name": "Mesh", "ttl": "43800h"})
	v.admin("below-next/intermediate/set-signed", values{"certificate": v.field(signed, "certificate") + "\n" + v.admin("company/ca/pem", nil)})
	v.policy += strings.ReplaceAll(v.policy, "below-root", "below-next")
	v.without("nothing")

	config := v.config("below-1", true)
	must(t, d.configure(ca.Vault, config))
	before, next := d.stored(), v.config("below-2", true)
	next["RootPKIPath"] = "below-next"
	wantError(t, d.configure(ca.Vault, next), "rotate in two steps")
	if d.stored() != before {
		t.Error("the refusal has changed the state")
	}
	for _, step := range []ca.Config{{Provider: ca.Consul}, {Provider: ca.Vault, Config: next}, {Provider: ca.Consul}} {
		old := d.agent().roots()
		must(t, d.configure(step.Provider, step.Config))
		must(t, verify(d.agent().leaf("web"), old))
	}
}

func TestVaultShortensRoot(t *testing.T) {
	v, d := newVault(t, "short"), newWorld(t).datacenter("dc1")
	v.mount("short-root", "768h")
	config := v.config("short-token", true)
	for range 2 { // the second attempt finds the root of the first
		wantError(t, d.configure(ca.Vault, config), "lasts only 768h")
	}
	if d.warnings("new root that ends at") != 1 {
		t.Errorf("the log has %v", d.logs.All())
	}
	config["IntermediateCertTTL"] = "300h"
	must(t, d.configure(ca.Vault, config))
}

// TestRetryOfStatus412 needs a mock, because only Vault Enterprise has nodes that answer while they lag.
func TestRetryOfStatus412(t *testing.T) {
	for lagging, fails := range map[int32]bool{2: false, 100: true} {
		var requests atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) <= lagging {
				w.WriteHeader(http.StatusPreconditionFailed)
			}
		}))
		_, err := vault.New(ca.Settings{VaultSettings: ca.VaultSettings{Address: node.URL, Token: "t"}}, nil).KeepAccess(t.Context())
		node.Close()
		if n := requests.Load(); (err != nil) != fails || n != min(lagging+1, 6) {
			t.Errorf("%d requests to a node that refuses %d: %v", n, lagging, err)
		}
	}
}
