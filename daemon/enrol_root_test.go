package daemon_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

func (f *fleet) localSecret(key string) string {
	f.t.Helper()
	f.edgesOf(key)
	s, err := identity.LoadLocalSecret(f.identityDir(key))
	mustSucceed(f.t, err)
	return s.Secret
}

// withSecret sends a request such as "PUT /v1/kv/a BODY" with a local secret and the agent's read-only token.
func (f *fleet) withSecret(at, secret, request string) (int, string) {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set(trust.LocalSecretHeader, secret)
		f.edgesOf(at).http.ServeHTTP(w, r)
	})
	return serveAs(h, f.identity(at).Secrets().ReadOnly, request)
}

// rootGets checks the status and a part of the reply that root's command gets at its own agent.
func (f *fleet) rootGets(at, request string, status int, text string) {
	f.t.Helper()
	if code, body := f.withSecret(at, f.localSecret(at), request); code != status || !strings.Contains(body, text) {
		f.t.Errorf("%s as root at %s: %d %.200s; want %d with %q", request, at, code, body, status, text)
	}
}

func rootsOwnRequests() []string {
	return []string{
		"PUT /v1/agent/maintenance?enable=true", "PUT /v1/agent/maintenance?enable=false", "PUT /v1/agent/dns/flush",
		"PUT /v1/agent/service/maintenance/web?enable=true", "PUT /v1/agent/service/maintenance/web?enable=false",
		`PUT /v1/agent/token/agent_recovery {"Token": ""}`,
	}
}

func TestRootOperatesItsMachine(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.enrol("d", trust.Client, "fra")
		const register = `PUT /v1/agent/service/register {"ID": "second", "Name": "web"}`
		for _, request := range append(rootsOwnRequests(), register) {
			f.rootGets("c", request, http.StatusOK, "")
			for at, secret := range map[string]string{"c": "", "d": f.localSecret("c")} {
				if code, body := f.withSecret(at, secret, request); code != http.StatusForbidden {
					t.Errorf("%s at %s without that agent's secret: %d %s, want 403", request, at, code, body)
				}
			}
		}
		f.wantDenied("c", f.localSecret("c"), "GET /v1/agent/self", "", "ACL not found") // the secret is no token
		f.rootGets("c", "GET /v1/catalog/service/web", http.StatusOK, `"second"`)
		f.rootGets("c", "GET /v1/operator/raft/configuration", http.StatusOK, "fra1")
		f.rootGets("c", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, `'service:write' on "db"`)
		f.rootGets("c", `PUT /v1/catalog/deregister {"Node": "d"}`, http.StatusForbidden, "lacks permission")
		f.rootGets("c", "PUT /v1/agent/force-leave/d", http.StatusForbidden, "'operator:write'")
		f.rootGets("c", "GET /v1/snapshot", http.StatusForbidden, "lacks permission")
		f.rootGets("c", "PUT /v1/kv/a b", http.StatusForbidden, "'key:write'")

		f.enrol("Web.example.org", trust.Client, "fra")
		f.rootGets("Web.example.org", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, "")
		f.must("fra1", "PUT /v1/acl/token/"+f.identity("Web.example.org").Self.Accessors.Agent, `{"Local": true,
			"NodeIdentities": [{"NodeName": "Web.example.org", "Datacenter": "fra"}], "ServiceIdentities": [{"ServiceName": "db"}]}`)
		f.rootGets("Web.example.org", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusOK, "") // without a wait for the cache

		// Root shares the rights that an administrator gives the agent's token, and controls the services of other tokens.
		f.must("fra1", "PUT /v1/acl/policy", `{"Name": "keys", "Rules": "key_prefix \"\" { policy = \"write\" }"}`)
		f.must("fra1", "PUT /v1/acl/token/"+f.identity("c").Self.Accessors.Agent, `{"Local": true, "Policies": [{"Name": "keys"}],
			"NodeIdentities": [{"NodeName": "c", "Datacenter": "fra"}], "ServiceIdentities": [{"ServiceName": "web"}]}`)
		f.rootGets("c", "PUT /v1/kv/a b", http.StatusOK, "true")
		f.rootGets("c", "GET /v1/kv/?keys", http.StatusOK, `"a"`)
		f.must("c", "PUT /v1/agent/service/register", `{"Name": "db"}`)
		f.rootGets("c", "PUT /v1/agent/service/deregister/db", http.StatusOK, "")
	})
}

func TestRootIsToldOfOtherDatacenters(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.wantText("ams1", f.identity("ams1").Secrets().ReadOnly, "GET /v1/catalog/nodes?dc=fra", "fra1")
		f.rootGets("ams1", "GET /v1/catalog/nodes?dc=fra", http.StatusOK, "fra1")
		f.rootGets("ams1", `PUT /v1/config {"Kind": "service-defaults", "Name": "db"}`, http.StatusForbidden, "service:write")
		f.rootGets("ams1", `PUT /v1/acl/policy {"Name": "a"}`, http.StatusForbidden, "only in ams, and another datacenter decides")
		f.rootGets("ams1", "PUT /v1/kv/a?dc=fra", http.StatusForbidden, "needs a global token")
		f.rootGets("ams1", `PUT /v1/agent/service/register {"Name": "web", "Token": "deleted"}`, http.StatusForbidden, "ACL not found")
	})
}

// TestRootsServicesOutliveReplacedTokens registers between two replacements, when the agent's token has a random secret.
func TestRootsServicesOutliveReplacedTokens(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		f.replaceTokensAt("fra1", "c")
		f.rootGets("c", `PUT /v1/agent/service/register {"ID": "second", "Name": "web"}`, http.StatusOK, "")
		f.wait(11 * time.Minute) // until the former root is retired
		f.replaceTokensAt("fra1", "c")
		f.rootGets("c", "PUT /v1/agent/service/maintenance/second?enable=true", http.StatusOK, "")
		f.wantText("fra1", f.root, "GET /v1/health/node/c", "_service_maintenance:second")
	})
}

func TestRootNeedsNoServer(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("c", trust.Client, "fra")
		former := f.localSecret("c")
		mustSucceed(t, f.stop(f.nodes["fra1"]))
		f.restart("c", func(*trust.Identity) {}) // the agent forgets the rights of all tokens
		for _, request := range rootsOwnRequests() {
			f.rootGets("c", request, http.StatusOK, "")
		}
		for _, path := range []string{"self", "members", "services", "enrolment"} {
			f.rootGets("c", "GET /v1/agent/"+path, http.StatusOK, `"fra"`)
		}
		f.rootGets("c", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, "cannot check the token")
		if code, body := f.withSecret("c", former, "PUT /v1/agent/dns/flush"); code != http.StatusForbidden {
			t.Errorf("the secret from before the restart gets %d %s, want 403", code, body)
		}
	})
}
