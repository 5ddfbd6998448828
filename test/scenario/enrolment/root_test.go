package enrolment_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func localSecret(f *lab.Fleet, key string) string {
	f.T.Helper()
	s, err := identity.LoadLocalSecret(f.IdentityDir(key))
	harness.Must(f.T, err)
	return s.Secret
}

// withSecret sends a request such as "PUT /v1/kv/a BODY" with a local secret and the agent's read-only token.
func withSecret(f *lab.Fleet, at, secret, request string) (int, string) {
	reply := f.Nodes[at].Do(request, http.Header{trust.LocalSecretHeader: {secret}, "X-Consul-Token": {f.Identity(at).Secrets().ReadOnly}})
	return reply.Status, reply.Body
}

// rootGets checks the status and a part of the reply that root's command gets at its own agent.
func rootGets(f *lab.Fleet, at, request string, status int, text string) {
	f.T.Helper()
	if code, body := withSecret(f, at, localSecret(f, at), request); code != status || !strings.Contains(body, text) {
		f.T.Errorf("%s as root at %s: %d %.200s; want %d with %q", request, at, code, body, status, text)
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
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.Enrol("d", trust.Client, "fra")
		const register = `PUT /v1/agent/service/register {"ID": "second", "Name": "web"}`
		for _, request := range append(rootsOwnRequests(), register) {
			rootGets(f, "c", request, http.StatusOK, "")
			for at, secret := range map[string]string{"c": "", "d": localSecret(f, "c")} {
				if code, body := withSecret(f, at, secret, request); code != http.StatusForbidden {
					f.T.Errorf("%s at %s without that agent's secret: %d %s, want 403", request, at, code, body)
				}
			}
		}
		f.WantDenied("c", localSecret(f, "c"), "GET /v1/agent/self", "", "ACL not found") // the secret is no token
		rootGets(f, "c", "GET /v1/catalog/service/web", http.StatusOK, `"second"`)
		rootGets(f, "c", "GET /v1/operator/raft/configuration", http.StatusOK, "fra1")
		rootGets(f, "c", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, `'service:write' on "db"`)
		rootGets(f, "c", `PUT /v1/catalog/deregister {"Node": "d"}`, http.StatusForbidden, "lacks permission")
		rootGets(f, "c", "PUT /v1/agent/force-leave/d", http.StatusForbidden, "'operator:write'")
		rootGets(f, "c", "GET /v1/snapshot", http.StatusForbidden, "lacks permission")
		rootGets(f, "c", "PUT /v1/kv/a b", http.StatusForbidden, "'key:write'")

		f.Enrol("Web.example.org", trust.Client, "fra")
		rootGets(f, "Web.example.org", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, "")
		f.Insist("fra1", "PUT /v1/acl/token/"+f.Identity("Web.example.org").Self.Accessors.Agent, `{"Local": true,
			"NodeIdentities": [{"NodeName": "Web.example.org", "Datacenter": "fra"}], "ServiceIdentities": [{"ServiceName": "db"}]}`)
		rootGets(f, "Web.example.org", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusOK, "") // without a wait for the cache

		// Root shares the rights that an administrator gives the agent's token, and controls the services of other tokens.
		f.Insist("fra1", "PUT /v1/acl/policy", `{"Name": "keys", "Rules": "key_prefix \"\" { policy = \"write\" }"}`)
		f.Insist("fra1", "PUT /v1/acl/token/"+f.Identity("c").Self.Accessors.Agent, `{"Local": true, "Policies": [{"Name": "keys"}],
			"NodeIdentities": [{"NodeName": "c", "Datacenter": "fra"}], "ServiceIdentities": [{"ServiceName": "web"}]}`)
		rootGets(f, "c", "PUT /v1/kv/a b", http.StatusOK, "true")
		rootGets(f, "c", "GET /v1/kv/?keys", http.StatusOK, `"a"`)
		f.Insist("c", "PUT /v1/agent/service/register", `{"Name": "db"}`)
		rootGets(f, "c", "PUT /v1/agent/service/deregister/db", http.StatusOK, "")
	})
}

func TestRootIsToldOfOtherDatacenters(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		wantText(f, "ams1", f.Identity("ams1").Secrets().ReadOnly, "GET /v1/catalog/nodes?dc=fra", "fra1")
		rootGets(f, "ams1", "GET /v1/catalog/nodes?dc=fra", http.StatusOK, "fra1")
		rootGets(f, "ams1", `PUT /v1/config {"Kind": "service-defaults", "Name": "db"}`, http.StatusForbidden, "service:write")
		rootGets(f, "ams1", `PUT /v1/acl/policy {"Name": "a"}`, http.StatusForbidden, "only in ams, and another datacenter decides")
		rootGets(f, "ams1", "PUT /v1/kv/a?dc=fra", http.StatusForbidden, "needs a global token")
		rootGets(f, "ams1", `PUT /v1/agent/service/register {"Name": "web", "Token": "deleted"}`, http.StatusForbidden, "ACL not found")
	})
}

// TestRootsServicesOutliveReplacedTokens registers between two replacements, when the agent's token has a random secret.
func TestRootsServicesOutliveReplacedTokens(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		replaceTokensAt(f, "fra1", "c")
		rootGets(f, "c", `PUT /v1/agent/service/register {"ID": "second", "Name": "web"}`, http.StatusOK, "")
		time.Sleep(11 * time.Minute) // until the former root is retired
		replaceTokensAt(f, "fra1", "c")
		rootGets(f, "c", "PUT /v1/agent/service/maintenance/second?enable=true", http.StatusOK, "")
		wantText(f, "fra1", f.Root, "GET /v1/health/node/c", "_service_maintenance:second")
	})
}

func TestRootNeedsNoServer(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		former := localSecret(f, "c")
		harness.Must(f.T, f.Stop(f.Nodes["fra1"]))
		restart(f, "c", func(*trust.Identity) {}) // the agent forgets the rights of all tokens
		for _, request := range rootsOwnRequests() {
			rootGets(f, "c", request, http.StatusOK, "")
		}
		for _, path := range []string{"self", "members", "services", "enrolment"} {
			rootGets(f, "c", "GET /v1/agent/"+path, http.StatusOK, `"fra"`)
		}
		rootGets(f, "c", `PUT /v1/agent/service/register {"Name": "db"}`, http.StatusForbidden, "cannot check the token")
		if code, body := withSecret(f, "c", former, "PUT /v1/agent/dns/flush"); code != http.StatusForbidden {
			f.T.Errorf("the secret from before the restart gets %d %s, want 403", code, body)
		}
	})
}
