package answers_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/condition"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestRefusedTokenWorksNowhere(t *testing.T) {
	refusals := map[string]func(p proxy) lab.Reply{
		"by the agent": func(p proxy) lab.Reply { return p.get(webHealth) },
		"by a server":  func(p proxy) lab.Reply { return p.get("catalog/nodes") },
	}
	for name, refuse := range refusals {
		for _, end := range []string{"DELETE /v1/acl/token/", "PUT /v1/acl/block/"} {
			t.Run(end+" "+name, func(t *testing.T) {
				withProxy(t, "", func(valid proxy) {
					doomed := valid.CreateToken("fra", lab.NamesRights)
					p, paths := proxy{valid.Fleet, doomed.SecretID}, []string{webHealth, webHealth + "?dc=ams", allChecks}
					p.place("fra1", "web", "a", "passing")
					p.place("ams1", "web", "a", "passing")
					p.want("the first token", "web/a[]", paths...)
					valid.want("the second token", "web/a[]", webHealth)
					time.Sleep(15 * time.Second) // until the agent stops following the blocks
					p.Insist("fra1", end+doomed.AccessorID, "")
					p.Retry("the refusal", func() error { return lab.Unless(refuse(p).Status == http.StatusForbidden, "it is accepted") })
					p.Settle()
					p.Down("fra1")
					p.Consistently(time.Minute, "no server", valid.sees("web/a[]", paths...), func() error {
						at := slices.IndexFunc(paths, func(path string) bool { return p.get(path).Status == http.StatusOK })
						return lab.Unless(at < 0, "the refused token reads %s", paths[max(at, 0)])
					})
				})
			})
		}
	}
}

// TestSharedListsKeepRightsApart reads the lists with tokens that have equal rights in fra, but not in ams.
func TestSharedListsKeepRightsApart(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		p.place("ams1", "web", "a", "passing")
		p.entry("traffic-policy", "web", `"Failover": ["ams"]`)
		in := func(datacenters string) string {
			return `"TemplatedPolicies": [{"TemplateName": "builtin/dns", "Datacenters": [` + datacenters + `]}]`
		}
		for _, tt := range []struct{ fields, want string }{
			{lab.NamesRights, "web/a@ams[]"}, {lab.NamesRights + `, "Local": true`, ""}, {in(`"fra", "ams"`), "web/a@ams[]"}, {in(`"fra"`), ""},
		} {
			proxy{p.Fleet, p.CreateToken("fra", tt.fields).SecretID}.want(tt.fields, tt.want, allChecks, webHealth)
		}
	})
}

func TestCommandsAvoidSteeredPort(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		got := harness.Good(identity.LoadLocalSecret(p.IdentityDir("edge")))(p.T).Addresses
		if want := []string{"127.0.0.1:8500"}; !slices.Equal(got, want) {
			p.T.Errorf("root's commands may use %v, want %v", got, want)
		}
	})
}

func TestServersReportFullSteeredPort(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		const warning = "refuses to list the services"
		reported := func(want bool) lab.Look {
			return func() error {
				status := p.Insist("fra1", "GET /v1/agent/status", "")
				return lab.Unless(strings.Contains(status, string(condition.SteeredPortRefuses.Code)) == want, "the status is %s", status)
			}
		}
		p.Consistently(5*time.Second, "a short list", p.sees(`{"consul":[]}`, allNames), reported(false))
		p.wantLog(warning, 0)

		p.place("fra1", "web", "a", "passing")
		var ops []string
		for n := range 2048 {
			ops = append(ops, fmt.Sprintf(`{"Service": {"Verb": "set", "Node": "n", "Service": {"ID": "s%d", "Service": "s%[1]d"}}}`, n))
		}
		for some := range slices.Chunk(ops, 64) {
			p.Insist("fra1", "PUT /v1/txn", "["+strings.Join(some, ",")+"]")
		}
		p.Retry("too many names", lab.All(p.sees("503", allNames), reported(true)))
		p.Insist("fra1", "PUT /v1/catalog/deregister", `{"Node": "n"}`)
		p.Retry("few names again", lab.All(p.sees(`{"consul":[]}`, allNames), reported(false)))
		p.wantLog(warning, 1)
	})
}
