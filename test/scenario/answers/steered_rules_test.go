package answers_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// This file has the rules that a proxy cannot follow as DNS does.

func TestSteeredPortHidesUnguardedNames(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		const without = `{"admin":["t.enable=false"],"consul":[]}`
		p.place("fra1", "admin", "a", "passing", "t.enable=false")
		p.entry("service-resolver", "web", `"Redirect": {"Service": "admin"}`)
		p.want("its own route", "web/a[]", webHealth)
		p.Now("no instance", p.sees(without, allNames), p.sees("admin/a[t.enable=false]", allChecks))
		p.wantLog("does not list a name", 1)

		p.place("fra1", "web", "w", "passing", "v1")
		p.want("a leftover instance", "web/a[v1]", webHealth)
		p.Now("it has no settings to lend", p.sees(without, allNames))
		p.place("fra1", "web", "c", "passing", "t.http.routers.c.rule=canary", "t.consulcatalog.canary=true")
		for _, unrelated := range []string{"version=1", "metrics.enable=true", "metrics.enable=false"} {
			p.place("fra1", "web", "w", "passing", unrelated)
			p.want("a canary lends nothing", "web/a["+unrelated+"]", webHealth)
			p.Now(unrelated+" replaces no guard", p.sees(without, allNames))
		}
		p.place("fra1", "web", "c", "passing", "metrics.enable=true")
		p.place("fra1", "web", "w", "critical", "t.http.routers.w.rule=own")
		p.want("a router lends first", "web/a[t.http.routers.w.rule=own]", webHealth)
		p.want("the name is listed", `{"admin":["t.enable=false"],"consul":[],"web":["metrics.enable=true","t.http.routers.w.rule=own"]}`, allNames)

		p.Insist("fra1", "PUT /v1/catalog/deregister", `{"Node": "n", "ServiceID": "c"}`)
		p.Insist("fra1", "DELETE /v1/config/service-resolver/web", "")
		p.place("fra1", "web", "w", "passing")
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 90}, {"Weight": 10, "Service": "admin"}]`)
		p.want("a canary", "web/a[] web/w[]", webHealth)
		p.Now("it does not take the route down", p.sees(`{"admin":["t.enable=false"],"consul":[],"web":[]}`, allNames))
	})
}

func TestSteeredPortSteersAmongEnabledInstances(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		const on, enabled = "traefik.enable=true", webHealth + "?tag=traefik.enable=true"
		p.place("fra1", "web", "canary", "passing", "version=2")
		p.place("fra1", "web", "stable", "critical", on)
		p.place("ams1", "web", "a", "passing", on)
		p.entry("traffic-policy", "*", `"Failover": ["ams"]`)
		p.want("the default failover", "web/a@ams["+on+"]", enabled)
		p.want("without the switch", "web/canary[version=2]", webHealth)

		checks := p.block(allChecks)
		p.place("ams1", "web", "b", "passing", on)
		lab.Receive(p.T, checks) // a Traefik that watches must read again

		p.place("fra1", "next", "n", "passing")
		p.entry("service-resolver", "web", `"Failover": {"*": {"Targets": [{"Service": "next"}, {"Datacenter": "ams"}]}}`)
		p.want("the enabled instance lends", "web/n["+on+"]", enabled)
		p.place("fra1", "web", "stable", "critical")
		p.want("a borrower without the switch displaces nobody", "web/a@ams["+on+"] web/b@ams["+on+"]", enabled)
	})
}

func TestSteeredPortGivesOneIdentity(t *testing.T) {
	withProxy(t, "", func(p proxy) {
		const mesh, warning = "health/connect/web", "expects one identity"
		native := func(server, name, id, status string) {
			p.Insist(server, "PUT /v1/catalog/register", fmt.Sprintf(`{"Node": %[2]q, "Address": "10.8.0.1",
				"Service": {"Service": %[1]q, "ID": %[2]q, "Port": 80, "Connect": {"Native": true}},
				"Check": {"CheckID": "c", "Name": "c", "ServiceID": %[2]q, "Status": %[3]q}}`, name, id, status))
		}
		stays := func(what, want string) {
			p.T.Helper()
			p.want(what, want, mesh)
			p.Consistently(lab.Freshness, what, p.sees(want, mesh))
		}
		native("fra1", "web", "a", "passing")
		native("fra1", "web", "b", "passing")
		native("fra1", "next", "n", "passing")
		native("ams1", "web", "a", "passing")
		p.entry("service-resolver", "web",
			`"DefaultSubset": "a", "Subsets": {"a": {"Filter": "Service.ID == a"}, "b": {"Filter": "Service.ID == b"}}`)
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 1, "ServiceSubset": "a"}, {"Weight": 1, "ServiceSubset": "b"}]`)
		stays("a split by subsets", "web/a[] web/b[]")
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 0}, {"Weight": 1, "Datacenter": "ams"}]`)
		stays("all traffic in one remote datacenter", "web/a@ams[]")
		p.wantLog(warning, 0)

		p.entry("traffic-policy", "web", `"Split": [{"Weight": 1}, {"Weight": 1, "Datacenter": "ams"}]`)
		stays("two datacenters", "web/a[]")
		p.wantLog(warning, 1)
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 1, "ServiceSubset": "b"}, {"Weight": 1, "Service": "next"}]`)
		stays("a subset and another service", "web/b[]")
		p.entry("traffic-policy", "web", `"Split": [{"Weight": 0}, {"Weight": 1, "Service": "next"}], "Failover": ["ams"]`)
		stays("only another service", "web/a[]")
		native("fra1", "web", "a", "critical")
		stays("a whole failover", "web/a@ams[]")

		p.Insist("fra1", "DELETE /v1/config/traffic-policy/web", "")
		native("fra1", "web", "a", "passing")
		p.Insist("fra1", "PUT /v1/drain", `{"Node": "a", "For": "1h"}`)
		for _, target := range []string{"next", "nothing"} {
			p.entry("service-resolver", "web", `"Redirect": {"Service": "`+target+`"}`)
			stays("a drain, and a redirect to "+target, "web/b[]")
		}
	})
}

// TestSteeredPortOutlastsEmptyStandby checks that a standby which is down turns a name into an error only if it may have an instance.
func TestSteeredPortOutlastsEmptyStandby(t *testing.T) {
	for name, before := range map[string]string{"the instance fails first": "critical", "the standby fails first": "passing"} {
		t.Run(name, func(t *testing.T) {
			withProxy(t, "", func(p proxy) {
				p.place("fra1", "web", "a", before)
				p.place("fra1", "db", "d", "critical")
				p.place("ams1", "db", "d", "passing")
				p.entry("traffic-policy", "*", `"Failover": ["ams"]`)
				p.Consistently(30*time.Second, "the standby is up", func() error { return lab.Unless(p.summary(webHealth) != "503", "503") })
				p.Down("ams1")
				time.Sleep(10 * time.Second) // until it is lost
				p.place("fra1", "web", "a", "critical")
				empty := lab.All(p.sees("", webHealth, webHealth+"?passing", "catalog/service/web"), func() error {
					return lab.Unless(p.get(webHealth).Header.Get("X-Consul-Stale") == "true", "the empty reply is not marked as stale")
				})
				p.Eventually(lab.Freshness, "the standby is down", empty)
				p.Consistently(time.Minute, "the standby is down", empty)
				if got := p.Nodes["edge"].Ask("web.service"); got != "SERVFAIL" {
					p.T.Errorf("DNS answers %s, want SERVFAIL", got)
				}
				p.Down("fra1")
				p.Consistently(10*time.Second, "all servers are down", empty, p.sees("503", "health/service/db"))
				p.Up("fra1")
				p.entry("traffic-policy", "*", `"Failover": ["ams"], "MaxStale": "20s"`)
				p.Eventually(lab.Recovery, "MaxStale", p.sees("503", webHealth))
			})
		})
	}
}
