package enrolment_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// TestRebuildKeepsNewerRecord restores a secondary datacenter whose snapshot has an earlier version of the primary's zone.
func TestRebuildKeepsNewerRecord(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("c", trust.Client, "ams")
		answers := func(name string, stale bool) lab.Look {
			return func() error {
				got := f.Nodes["c"].Ask(name + ".corp.example.")
				return lab.Unless(got == "NOERROR 10.0.0.8" || (stale && strings.HasSuffix(got, "10.0.0.8")), "got %s, want the address", got)
			}
		}
		add := func(name string) {
			f.Insist("fra1", "PUT /v1/dns/zones/corp.example/records",
				`{"Changes": [{"Verb": "set", "Name": "`+name+`.corp.example", "Type": "A", "Data": ["10.0.0.8"]}]}`)
			f.Retry("the record "+name, answers(name, false))
		}
		f.Insist("fra1", "PUT /v1/dns/zones/corp.example", "")
		add("old")
		snapshot := saveSnapshot(f, "ams1")
		add("new")
		f.Down("ams1")
		rebuild(f, rebuilding{key: "new", ip: f.Nodes["ams1"].IP, snapshot: snapshot, join: "fra1", force: true})
		cutFrom(f, "new", "fra1")
		f.Consistently(15*time.Second, "before the primary is reached", answers("new", true))
		f.Now("the client agent has returned", resolves(f, "c", "new.node.consul.", "new"))
		f.Net.HealAll()
		f.Retry("the zone is replicated", func() error {
			f.Now("until then", answers("new", true))
			return answers("new", false)()
		})
	})
}

// TestAllHubServersFollowRebuild rebuilds a datacenter under the name of a lost server, beside a hub with three servers.
func TestAllHubServersFollowRebuild(t *testing.T) {
	for _, place := range []string{"same address", "new address"} {
		t.Run(place, func(t *testing.T) {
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
				r := rebuilding{key: "new", name: "ams1", snapshot: saveSnapshot(f, "ams1"), join: "fra1"}
				if place == "same address" {
					r.ip = f.Nodes["ams1"].IP
				}
				f.Down("ams1")
				f.Eventually(5*time.Second, "ams is stale", func() error { return lab.Unless(hubHas("ams1")[0]() != nil, "it is current") })
				rebuild(f, r)
				f.Eventually(lab.Recovery, "after the rebuild", hubHas("new")...)
			})
		})
	}
}
