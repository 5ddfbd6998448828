package zones_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/httpapi/situation"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// TestZonesStayPrivateWithoutToken restarts a server and a client agent whose DNS token was set by command.
func TestZonesStayPrivateWithoutToken(t *testing.T) {
	hcl := func(string) string {
		return withRecursor + fmt.Sprintf(`acl { enabled = true, default_policy = "deny"
			tokens { initial_management = %q, agent = %[1]q } }`, lab.RootToken)
	}
	lab.WithSites(t, "1s1 1c1", hcl, func(e *lab.Sites) {
		defer serveOwnAddress(e, publicServer, 0)()
		defer serveOwnAddress(e, "10.9.0.1", 0)()
		const all = "1s1 1c1"
		setToken := func(secret string) {
			for key := range strings.FieldsSeq(all) {
				if err := e.Nodes[key].Tokens.Set(tokens.DNS, secret); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(10 * time.Second)
		}
		restart := func() {
			for key := range strings.FieldsSeq(all) {
				e.Down(key)
				synctest.Wait()
				e.Up(key)
			}
			time.Sleep(30 * time.Second)
		}
		wantStatus := func(when, state, text string) {
			code, body := e.Nodes["1c1"].Send(lab.RootToken, "GET "+situation.Path)
			if code != http.StatusOK || !strings.Contains(body, `"State":"`+state) || !strings.Contains(body, text) {
				t.Errorf("%s: the status is %s, want %s and %q", when, body, state, text)
			}
		}
		root := rpc.Target{Token: lab.RootToken}
		lab.Insist(e, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: root, Zone: "own.example.", Create: true, Changes: []dnszone.Change{zones.Change(t, "set db.own.example A 10.0.0.80")},
		})
		lab.Insist(e, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: root, Zone: "ad.example.", Create: true, Settings: &dnszone.Settings{Forward: dnszone.Forward{Servers: []string{"10.9.0.1"}}},
		})
		setToken(lab.RootToken)
		expectResolved(e, "with the token", all, "db.own.example", "10.0.0.80")
		for _, when := range []string{"after a restart", "after another restart"} {
			restart()
			expectResolved(e, when, all, "db.own.example", "SERVFAIL")
			expectResolved(e, when, all, "pc.ad.example", "10.9.0.1")
			expectResolved(e, when, all, "www.example.net", publicServer)
			wantStatus(when, "degraded", "ignore DNS zone own.example")
		}
		setToken(lab.RootToken)
		expectResolved(e, "with the token again", all, "db.own.example", "10.0.0.80")
		wantStatus("with the token again", "healthy", "")
		setToken("")
		expectResolved(e, "after the token was cleared", all, "db.own.example", "SERVFAIL")
		expectResolved(e, "after the token was cleared", all, "pc.ad.example", "10.9.0.1")
		setToken("anonymous")
		expectResolved(e, "with the anonymous token by choice", all, "db.own.example", publicServer)
	})
}
