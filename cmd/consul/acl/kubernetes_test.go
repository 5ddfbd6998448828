package acl_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

// TestKubernetesLogin logs in with the token of a Kubernetes service account, as
// docs/guides/acl.md describes.
func TestKubernetesLogin(t *testing.T) {
	cluster := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reply := `{"metadata":{"name":"web","namespace":"prod","uid":"u-1","annotations":{"consul.hashicorp.com/service-name":"shop"}}}`
		if r.Method == http.MethodPost {
			reply = `{"status":{"authenticated":true,"user":{"username":"system:serviceaccount:prod:web","uid":"u-1"}}}`
		}
		_, _ = w.Write([]byte(reply)) // fails if the client has closed the connection
	}))
	t.Cleanup(cluster.Close)
	t.Setenv("CONSUL_HTTP_ADDR", agent(t, ""))
	t.Setenv("CONSUL_HTTP_TOKEN", field(t, run(t, 0, "acl", "bootstrap"), "SecretID"))
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"ca.crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cluster.Certificate().Raw})),
		"token":  "e30.e30.b3du\n", "pod": "e30.e30.d2Vi\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	flags := []string{"-kubernetes-host", cluster.URL, "-kubernetes-ca-cert", "@ca.crt", "-kubernetes-service-account-jwt", "@token"}
	run(t, 0, append([]string{"acl", "auth-method", "create", "-name", "pods", "-type", "kubernetes"}, flags...)...)
	if out := run(t, 1,
		append([]string{"acl", "auth-method", "create", "-name", "ci", "-type", "jwt"}, flags...)...); !strings.Contains(out, "type kubernetes") {
		t.Errorf("the flags for another type: %s", out)
	}
	// An update keeps the fields without flags.
	run(t, 0, "acl", "auth-method", "update", "-name", "pods", "-kubernetes-host", cluster.URL+"/")
	if out := run(t, 1, "acl", "binding-rule", "create", "-method", "pods", "-bind-type",
		"service", "-bind-name", "${value.name}"); !strings.Contains(out, "unknown variable") {
		t.Errorf("a rule for another type: %s", out)
	}
	run(t, 0, "acl", "binding-rule", "create", "-method", "pods", "-bind-type", "service",
		"-bind-name", "${serviceaccount.name}", "-selector", "serviceaccount.namespace == prod")
	t.Setenv("CONSUL_HTTP_TOKEN", "")
	out := run(t, 1, "login", "-method", "pods", "-bearer-token-file", "pod", "-token-sink-file", "pod/consul.token")
	if !strings.Contains(out, "the token was deleted") {
		t.Errorf("a login whose token cannot be written: %s", out)
	}
	run(t, 0, "login", "-method", "pods", "-bearer-token-file", "pod", "-token-sink-file", "consul.token")
	if out := run(t, 0, "acl", "token", "read", "-self", "-token-file", "consul.token"); !strings.Contains(out,
		"shop (Datacenters: all)") || field(t, out, "Auth Method") != "pods" {
		t.Errorf("the token of the login: %s", out)
	}
	run(t, 0, "logout", "-token-file", "consul.token")
}
