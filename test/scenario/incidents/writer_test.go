package incidents_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const (
	oldPrimary, newPrimary = "10.1.0.1", "10.2.0.1"
	single                 = `"MaxStale":"5s","Meta":{"single":"primary"}`
	singleCount            = "consul_health_single_instances"
)

func counted(n string) string { return `{service="db",tag="primary"} ` + n }

// never returns a Look that no agent gives the former primary for a name.
func (o team) never(keys, name string) lab.Look {
	return o.Each(keys, func(n *lab.Node) error {
		got := n.Ask(name)
		return lab.Unless(!strings.Contains(got, oldPrimary), "%s is %s", name, got)
	})
}

func TestPinnedWriter(t *testing.T) {
	for name, hcl := range map[string]func(string) string{"without ACLs": open, "with ACLs": closed} {
		t.Run(name, func(t *testing.T) {
			withTeam(t, "1s1 1c1 2s1 2c1 3s1 3c1", hcl, func(o team) { o.moveWriter("2s1 2c1 3s1 3c1") })
		})
	}
}

func TestPinnedWriterInBranch(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 1c1 2s1 2c1 3s1 3c1", map[string]string{"3": "2s1"}, func(s *lab.Sites) { teamOf(s).moveWriter("2s1 2c1 3s1 3c1") }, open)
}

// moveWriter follows docs/guides/one-writer.md.
func (o team) moveWriter(survivors string) {
	o.register("1c1", "db", oldPrimary, "primary")
	o.register("2c1", "db", newPrimary, "replica")
	o.policy("db", single+`,"Failover":["dc1","dc2"]`)
	o.op.Run("1s1", "dns record set db-writer.consul ALIAS primary.db.service.dc1.consul", 0)
	o.Eventually(time.Minute, "all find the primary", o.Answers(survivors, "db-writer", "NOERROR "+oldPrimary))
	time.Sleep(10 * time.Second)

	o.Down("1s1", "1c1")
	o.register("2c1", "db", newPrimary, "primary")
	time.Sleep(15 * time.Second)
	o.Consistently(30*time.Second, "the name waits for the operator", o.Answers(survivors, "db-writer", "SERVFAIL"))
	o.wantSeries("2s1", singleCount, counted("1"))
	const move = "dns record set db-writer.consul ALIAS primary.db.service.dc2.consul"
	o.op.Run("2s1", move, 1, "consul federation promote -dry-run")
	o.op.Run("2s1", "drain -datacenter=dc1 -for=1h", 1, "its traffic returns with it", "one-writer.md")
	o.PromoteWith("2s1", o.Token)
	o.op.Run("2s1", move, 0)
	o.Eventually(time.Minute, "the survivors follow", o.Answers(survivors, "db-writer", "NOERROR "+newPrimary))

	o.Up("1s1", "1c1")
	o.Consistently(30*time.Second, "the return moves nothing", o.never(survivors, "db-writer"))
	o.Expect("after the return", survivors+" 1s1 1c1", "db-writer", "NOERROR "+newPrimary)
	o.op.Run("2s1", "status", 2, `2 instances of db have the single tag "primary"`, o.Nodes["1c1"].Name+" (dc1)", o.Nodes["2c1"].Name+" (dc2)")
	o.wantSeries("2s1", singleCount, counted("2"))

	o.set("2c1", "fail", "db", 0)
	o.Down("3c1")
	o.Up("3c1")
	o.Consistently(30*time.Second, "nothing falls back", o.never(survivors+" 1s1 1c1", "db-writer"))
	o.set("2c1", "pass", "db", 0)
	o.register("1c1", "db", oldPrimary, "replica")
	time.Sleep(5 * time.Second)
	o.wantSeries("2s1", singleCount, counted("1"))
}

func TestTwoPrimariesInOneDatacenter(t *testing.T) {
	withTeam(t, "1s1 1c1 1c2", open, func(o team) {
		o.policy("db", single)
		o.register("1s1", "db", "10.1.0.1", "primary")
		o.register("1c1", "db", "10.1.0.2", "replica")
		o.register("1c2", "db", "10.1.0.3", "replica")
		time.Sleep(5 * time.Second)
		o.op.Run("1c2", "status", 0, "!single")
		o.register("1c1", "db", "10.1.0.2", "Primary")
		o.op.Send("1s1", `PUT /v1/drain {"Node":"`+o.Nodes["1s1"].Name+`","For":"1h"}`)
		time.Sleep(5 * time.Second)
		o.op.Run("1c2", "status", 2, "2 instances of db have the single tag", "fence all but one")
		o.wantSeries("1s1", singleCount, counted("2"))
		o.Expect("with two primaries", "1c2", "primary.db.service", "NOERROR 10.1.0.2")
	})
}

func TestWarningsOfMovingPrimary(t *testing.T) {
	withTeam(t, "1s1 2s1", open, func(o team) {
		write := func(entry string, exit int, want string) {
			o.T.Helper()
			o.op.Run("1s1", "config write "+harness.Write(o.T, filepath.Join(o.T.TempDir(), "entry.json"), "{"+entry+"}"), exit, want)
		}
		const policy, resolver, moves = `"Kind":"traffic-policy","Name":`, `"Kind":"service-resolver","Name":`, "primary.db can move between datacenters"
		o.register("1s1", "db", oldPrimary, "primary")
		write(policy+`"*","Meta":{"single":"primary"}`, 1, "cannot be set")
		write(policy+`"db","Meta":{"single":"a,b,c,d,e"}`, 1, "at most 4")
		write(policy+`"db","Meta":{"single":"primary leader"}`, 1, "by commas")
		write(policy+`"db","Failover":["dc2"]`, 0, "!"+moves)
		write(policy+`"db",`+single, 0, "!"+moves)
		write(policy+`"db","Failover":["dc2"],`+single, 0, moves)
		o.op.Run("1s1", "dns record set db-writer.consul ALIAS primary.db.service.dc1.consul", 0)
		write(policy+`"db","Failover":["dc1","dc2"],`+single, 0, "!"+moves)
		write(resolver+`"writer","Redirect":{"Service":"db","Datacenter":"dc1"}`, 0, moves)
		write(policy+`"writer","Failover":[],"MaxStale":"5s"`, 0, "!"+moves)
		write(resolver+`"db","Failover":{"*":{"Datacenters":["dc2"]}}`, 0, moves)
	})
}

// TestPinnedService follows the guide's variant for the steered port, which the mesh resolves by the same rules.
func TestPinnedService(t *testing.T) {
	withTeam(t, "1s1 2s1 2c1", func(key string) string { return open(key) + "\nports { http_steered = 8510 }" }, func(o team) {
		o.register("1s1", "db", oldPrimary, "primary")
		o.register("2s1", "db", newPrimary, "primary")
		o.policy("db", single+`,"Failover":["dc1","dc2"]`)
		o.policy("db-writer", `"Failover":[],"MaxStale":"5s"`)
		o.op.Send("1s1", `PUT /v1/config {"Kind":"service-resolver","Name":"db","Subsets":{"primary":{"Filter":"\"primary\" in Service.Tags"}}}`)
		o.op.Send("1s1", `PUT /v1/config {"Kind":"service-resolver","Name":"db-writer",
			"Redirect":{"Service":"db","ServiceSubset":"primary","Datacenter":"dc2"}}`)
		gives := func(addr string, want bool) lab.Look {
			return o.Each("1s1 2c1", func(n *lab.Node) error {
				reply := n.DoAt("http://127.0.0.1:8510", "GET /v1/health/service/db-writer?passing", http.Header{})
				return lab.Unless(strings.Contains(reply.Body, `"`+addr+`"`) == want, "got %v", reply)
			})
		}
		o.Eventually(time.Minute, "the pin arrives", gives(newPrimary, true), o.Answers("1s1 2c1", "db-writer.service", "NOERROR "+newPrimary))
		o.set("2s1", "fail", "db", 0)
		o.Consistently(30*time.Second, "nothing falls back", gives(oldPrimary, false), o.never("1s1 2c1", "db-writer.service"))
	})
}
