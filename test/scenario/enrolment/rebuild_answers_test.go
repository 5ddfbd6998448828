package enrolment_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// TestRebuildKeepsNewerRecords restores a secondary datacenter whose snapshot lacks a record and a whole zone of the primary.
func TestRebuildKeepsNewerRecords(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("c", trust.Client, "ams")
		answers := func(name string, stale bool) lab.Look {
			return func() error {
				got := f.Nodes["c"].Ask(name + ".")
				return lab.Unless(got == "NOERROR 10.0.0.8" || (stale && got == "NOERROR stale 10.0.0.8"), "%s: got %s, want the address", name, got)
			}
		}
		add := func(name string) lab.Look {
			_, zone, _ := strings.Cut(name, ".")
			f.Insist("fra1", "PUT /v1/dns/zones/"+zone, "")
			f.Insist("fra1", "PUT /v1/dns/zones/"+zone+"/records", `{"Changes": [{"Verb": "set", "Name": "`+name+`", "Type": "A", "Data": ["10.0.0.8"]}]}`)
			return answers(name, false)
		}
		f.Retry("before the snapshot", add("old.corp.example"))
		snapshot := saveSnapshot(f, "ams1")
		current := lab.All(add("new.corp.example"), add("a.new.example"))
		kept := lab.All(answers("new.corp.example", true), answers("a.new.example", true))
		f.Retry("after the snapshot", lab.All(current, add("a.deleted.example")))
		f.Down("ams1")
		f.Insist("fra1", "DELETE /v1/dns/zones/deleted.example", "")
		current = lab.All(current, add("a.unseen.example"))
		rebuild(f, rebuilding{key: "new", ip: f.Nodes["ams1"].IP, snapshot: snapshot, join: "fra1", force: true})
		cutFrom(f, "new", "fra1")
		f.Consistently(15*time.Second, "before the primary is reached", kept)
		f.Now("the client agent has returned", resolves(f, "c", "new.node.consul.", "new"))
		f.Net.HealAll()
		f.Retry("the zones are replicated", func() error {
			f.Now("until then", kept)
			return current()
		})
		f.Eventually(5*time.Second, "the wait has ended", current, func() error {
			return lab.Unless(answers("a.deleted.example", true)() != nil, "the deleted zone still answers")
		})
	})
}

// TestRebuildKeepsNewerTag restores a service without one of its instances, whose agent returns later than the hub.
func TestRebuildKeepsNewerTag(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("c", trust.Client, "ams")
		snapshot := saveSnapshot(f, "ams1")
		f.Insist("c", "PUT /v1/agent/service/register", `{"ID": "second", "Name": "web", "Tags": ["v2"]}`)
		const name = "v2.web.service.ams.consul."
		f.Retry("at first", resolves(f, "fra1", name, "c"))
		f.Down("ams1", "c")
		rebuild(f, rebuilding{key: "new", ip: f.Nodes["ams1"].IP, snapshot: snapshot, join: "fra1", force: true})
		f.WantNode("fra1", "new", "ams")
		f.Consistently(3*time.Second, "before the agent returns", remembers(f, "fra1", name, "c"))
		f.Up("c")
		f.Retry("afterwards", resolves(f, "fra1", name, "c"))
	})
}

// TestAllHubServersFollowRebuild rebuilds a datacenter under the name of a lost server, beside a hub with three servers. They must
// not wait until gossip has given that server up, which takes them 10 s (PATCH=epoch-ignored).
func TestAllHubServersFollowRebuild(t *testing.T) {
	withThreeVoters(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Settle()
		hubHas := func(machine string) (looks []lab.Look) {
			for _, key := range []string{"fra1", "fra2", "fra3"} {
				looks = append(looks, resolves(f, key, "ams1.node.ams.consul.", machine))
			}
			return looks
		}
		f.Eventually(5*time.Second, "at first", hubHas("ams1")...)
		snapshot := saveSnapshot(f, "ams1")
		f.Down("ams1")
		f.Eventually(5*time.Second, "ams is stale", func() error { return lab.Unless(hubHas("ams1")[0]() != nil, "it is current") })
		rebuild(f, rebuilding{key: "new", name: "ams1", snapshot: snapshot, join: "fra1"})
		f.Eventually(9*time.Second, "after the rebuild", hubHas("new")...)
	})
}
