package zones_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/httpapi/situation"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// TestZonesStayPrivateWithoutToken restarts a server and a client agent whose DNS token was set by command, and not saved.
func TestZonesStayPrivateWithoutToken(t *testing.T) {
	hcl := func(string) string {
		return withRecursor + fmt.Sprintf(`acl { enabled = true, default_policy = "deny", enable_token_persistence = false
			tokens { initial_management = %q, agent = %[1]q } }`, lab.RootToken)
	}
	lab.WithSites(t, "1s1 1c1", hcl, func(e *lab.Sites) {
		defer serveOwnAddress(e, publicServer, 0)()
		defer serveOwnAddress(e, "10.9.0.1", 0)()
		const all = "1s1 1c1"
		setToken := func(secret string) {
			for key := range strings.FieldsSeq(all) {
				e.Must(e.Nodes[key].Tokens.Set(tokens.DNS, secret))
			}
		}
		restart := func() {
			time.Sleep(saveTime)
			for key := range strings.FieldsSeq(all) {
				e.Down(key)
				e.Up(key)
			}
			e.Settle()
		}
		status := func(state, text string) lab.Look {
			return func() error {
				code, body := e.Nodes["1c1"].Send(lab.RootToken, "GET "+situation.Path)
				if code != http.StatusOK || !strings.Contains(body, `"State":"`+state) || !strings.Contains(body, text) {
					return fmt.Errorf("the status is %s, want %s and %q", body, state, text)
				}
				return nil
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
		readable := resolves(e, all, "db.own.example", "10.0.0.80")
		private := lab.All(resolves(e, all, "db.own.example", "SERVFAIL"), resolves(e, all, "pc.ad.example", "10.9.0.1"))
		e.Eventually(10*time.Second, "with the token", readable)
		for _, when := range []string{"after a restart", "after another restart"} {
			restart()
			e.Consistently(25*time.Second, when, private)
			e.Now(when, resolves(e, all, "www.example.net", publicServer), status("degraded", "ignore DNS zone own.example"))
		}
		setToken(lab.RootToken)
		e.Eventually(10*time.Second, "with the token again", readable, status("healthy", ""))
		setToken("")
		e.Eventually(10*time.Second, "after the token was cleared", private)
		e.Consistently(10*time.Second, "after the token was cleared", private)
		setToken("anonymous")
		e.Eventually(10*time.Second, "with the anonymous token by choice", resolves(e, all, "db.own.example", publicServer))
	})
}
