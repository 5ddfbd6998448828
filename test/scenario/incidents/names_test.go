package incidents_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

const (
	nameFailing = "consul_dns_name_failing"
	covered     = "consul_health_service_covered"
)

func failingSeries(name, datacenter string) string {
	return fmt.Sprintf(`{name=%q,datacenter=%q} 1`, name, datacenter)
}

func TestNameFailsAndRecovers(t *testing.T) {
	for cause, c := range map[string]struct {
		at, name       string
		breaks, repair func(team)
	}{
		"the agent leaves": {"1c2", "db.service", func(o team) { o.Must(o.Leave(o.Nodes["1c1"])) }, func(o team) { o.Up("1c1") }},
		"the check fails": {"1s1", "primary.db.service",
			func(o team) { o.set("1c1", "fail", "db", 0) }, func(o team) { o.set("1c1", "pass", "db", 0) }},
		"a policy empties the name": {"2c1", "primary.db.service",
			func(o team) { o.policy("db", `"Failover":[]`) }, func(o team) { o.policy("db", `"Failover":["dc1"]`) }},
		"MaxStale passes": {"2c1", "primary.db.service.dc1", func(o team) { o.Sever("1", "2") }, func(o team) { o.Mend("1", "2") }},
		"an alias leads nowhere": {"1c2", "writer",
			func(o team) { o.set("1c1", "fail", "db", 0) }, func(o team) { o.set("1c1", "pass", "db", 0) }},
		"a record is deleted": {"1c2", "writer", func(o team) { o.op.Run("1s1", "dns record delete writer.consul", 0) },
			func(o team) { o.op.Run("1s1", "dns record set writer.consul A 10.1.0.1", 0) }},
		"a query has no instance": {"1c2", "q.query",
			func(o team) { o.set("1c1", "fail", "db", 0) }, func(o team) { o.set("1c1", "pass", "db", 0) }},
	} {
		t.Run(cause, func(t *testing.T) {
			withTeam(t, "1s1 1c1 1c2 2s1 2c1", open, func(o team) {
				o.register("1c1", "db", "10.1.0.1", "primary")
				o.policy("db", `"Failover":["dc1"],"MaxStale":"5s"`)
				o.op.Run("1s1", "dns record set writer.consul ALIAS primary.db.service.dc1.consul", 0)
				o.op.Send("1s1", `POST /v1/query {"Name":"q","Service":{"Service":"db"}}`)
				o.keepAsking(15*time.Second, c.at, c.name)
				c.breaks(o)
				o.keepAsking(45*time.Second, c.at, c.name) // the alert waits a further minute
				o.wantSeries(c.at, nameFailing, failingSeries(c.name+".consul", "dc"+c.at[:1]))
				o.wantSeries(c.at, "consul_dns_names_failing", " 1")
				o.op.Run(c.at, "status", 3, "clients of this agent get no answer for "+c.name+".consul")
				c.repair(o)
				o.keepAsking(45*time.Second, c.at, c.name)
				o.wantSeries(c.at, nameFailing)
			})
		})
	}
}

func TestOrdinaryLifeFailsNoName(t *testing.T) {
	withTeam(t, "1s1 1c1", open, func(o team) {
		n := o.Nodes["1c1"]
		o.register("1c1", "web", "10.1.0.1")
		o.register("1c1", "old", "10.1.0.2")
		o.op.Run("1s1", "dns record set both.consul A 10.1.0.3", 0)
		o.op.Run("1s1", "dns record set both.consul AAAA fd00::3", 0)
		o.keepAsking(10*time.Second, "1c1", "old.service")
		n.Dig("both.consul.", dns.TypeAAAA)
		o.op.Run("1s1", "dns record delete both.consul AAAA", 0)
		o.op.Send("1c1", "PUT /v1/agent/service/deregister/old")
		for step := range 60 {
			o.keepAsking(time.Second, "1c1", fmt.Sprintf("web.service both scan%d.service none.service web.service.consul.service", step))
			n.Dig("web.service.consul.", dns.TypeAAAA)
			n.Dig("both.consul.", dns.TypeAAAA)
			switch step {
			case 5, 30:
				n.Ask("old.service")
			case 10: // a deploy
				o.op.Send("1c1", "PUT /v1/agent/service/deregister/web")
			case 13:
				o.register("1c1", "web", "10.1.0.4")
			}
			o.wantSeries("1c1", nameFailing)
		}
	})
}

func TestWildcardIsOneName(t *testing.T) {
	withTeam(t, "1s1", open, func(o team) {
		o.register("1s1", "web", "10.1.0.1")
		o.op.Run("1s1", "dns record set *.apps.consul ALIAS web.service.consul", 0)
		o.keepAsking(10*time.Second, "1s1", "a.apps")
		o.set("1s1", "fail", "web", 0)
		o.keepAsking(time.Minute, "1s1", "b.apps c.apps")
		o.wantSeries("1s1", nameFailing, failingSeries("*.apps.consul", "dc1"))
	})
}

func TestFailoverCoversService(t *testing.T) {
	withTeam(t, "1s1 2s1", open, func(o team) {
		const names = "web tagged pinned single alone"
		for name := range strings.FieldsSeq(names) {
			o.register("1s1", name, "10.1.0.1", map[bool]string{true: "only-here", false: "both"}[name == "tagged"])
			if name != "alone" {
				o.register("2s1", name, "10.2.0.1", "both")
			}
			o.policy(name, `"Failover":["dc2"]`+map[bool]string{true: `,"Meta":{"single":"primary"}`}[name == "single"])
		}
		o.op.Run("1s1", "dns record set pin.consul ALIAS pinned.service.dc1.consul", 0)
		o.keepAsking(15*time.Second, "1s1", "web.service")
		o.wantSeries("1s1", covered)
		for name := range strings.FieldsSeq(names) {
			o.set("1s1", "fail", name, 0)
		}
		o.keepAsking(time.Minute, "1s1", "web.service")
		o.wantSeries("1s1", covered, `{datacenter="dc1",service="web"} 1`)
		o.wantSeries("1s1", nameFailing)
		o.op.Run("1s1", "history -health -name=web", 0, "web.service.consul: answered by dc2", "!no answer")
		o.set("2s1", "fail", "web", 10*time.Second)
		o.wantSeries("1s1", covered)
		o.op.Run("1s1", "history -at=now -name=web", 0, "- web.service.consul: no answer")
	})
}

func TestDrainCoversService(t *testing.T) {
	withTeam(t, "1s1 1c1 2s1", open, func(o team) {
		o.register("1c1", "web", "10.1.0.1")
		o.register("2s1", "web", "10.2.0.1")
		o.policy("*", `"Failover":["dc2"]`)
		o.keepAsking(15*time.Second, "1s1", "web.service")
		o.op.Send("1s1", fmt.Sprintf(`PUT /v1/drain {"Node":%q,"For":"1h"}`, o.Nodes["1c1"].Name))
		o.Down("1c1")
		o.keepAsking(time.Minute, "1s1", "web.service")
		o.wantSeries("1s1", covered, `{datacenter="dc1",service="web"} 1`)
		o.wantSeries("1s1", nameFailing)
	})
}

func TestSeriesEndWithTheirSubjects(t *testing.T) {
	withTeam(t, "1s1 1c1 1c2 2s1", open, func(o team) {
		o.register("2s1", "web", "10.2.0.1")
		o.op.Run("1s1", "dns zone create gone.example", 0)
		node := o.Nodes["1c2"].Name
		mentions := func(at string) (lines []string) {
			for _, line := range o.series(at, "consul_") {
				isName := strings.HasPrefix(line, "consul_dns_top") // it counts what clients have asked for
				if !isName && (strings.Contains(line, `"dc2"`) || strings.Contains(line, node) || strings.Contains(line, "gone.example")) {
					lines = append(lines, line)
				}
			}
			return lines
		}
		for _, at := range []string{"1s1", "1c1"} {
			if o.keepAsking(10*time.Second, at, "web.service.dc2 a.gone.example."); len(mentions(at)) == 0 {
				o.T.Fatalf("%s has no series of dc2", at)
			}
		}
		o.Down("2s1")
		o.Must(o.Leave(o.Nodes["1c2"]))
		time.Sleep(2 * time.Minute)
		mentions("1s1")
		mentions("1c1")
		o.op.Run("1s1", "federation forget dc2", 0)
		o.op.Run("1s1", "dns zone delete -yes gone.example", 0)
		time.Sleep(3 * time.Minute)
		for _, at := range []string{"1s1", "1c1"} {
			if left := mentions(at); len(left) > 0 {
				o.T.Errorf("%s still has %q", at, left)
			}
		}
	})
}
