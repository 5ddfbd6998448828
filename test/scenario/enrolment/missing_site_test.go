package enrolment_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// rcodeAt returns a Look at the response code that agents give for the service web of a datacenter.
func rcodeAt(f *lab.Fleet, agents, datacenter string, want int) lab.Look {
	return func() error {
		for key := range strings.FieldsSeq(agents) {
			if reply := f.Nodes[key].Dig("web.service."+datacenter+".consul.", dns.TypeA); reply.Rcode != want {
				return fmt.Errorf("%s answers %s for %s, want %s", key, dns.RcodeToString[reply.Rcode], datacenter, dns.RcodeToString[want])
			}
		}
		return nil
	}
}

func TestSiteThatLeftIsNotDenied(t *testing.T) {
	for name, end := range map[string][2]string{
		"forgotten": {"PUT /v1/operator/federation/forget/ams", ""},
		"revoked":   {"PUT /v1/enrolment/revoke", `{"Site": "ams"}`},
	} {
		t.Run(name, func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				const all = "fra1 c shop1"
				f.Enrol("c", trust.Client, "fra")
				f.Enrol("ams1", trust.NewDatacenter, "ams")
				f.Enrol("shop1", trust.NewBranch, "shop")
				f.Settle()
				f.Eventually(5*time.Second, "ams runs", rcodeAt(f, all, "ams", dns.RcodeSuccess))

				f.Must(f.Leave(f.Nodes["ams1"]))
				missing := rcodeAt(f, all, "ams", dns.RcodeServerFailure)
				f.Eventually(5*time.Second, "ams has left", missing)
				f.Consistently(3*time.Second, "ams has left", missing, rcodeAt(f, all, "asm", dns.RcodeNameError))
				if listed := f.Insist("c", "GET /v1/catalog/datacenters", ""); strings.Contains(listed, "ams") {
					f.T.Errorf("the catalog lists %s after ams has left", listed)
				}
				wantStatusAs(f, "c", f.Root, "", situation.Degraded, "consul revoke -site=ams")

				f.Insist("c", end[0], end[1])
				f.Eventually(5*time.Second, name, rcodeAt(f, all, "ams", dns.RcodeNameError))
			})
		})
	}
}

// TestNewSiteDeniesNoMissingBranch enrols a site after the hub's rebuild. Only the ledger tells it of the branch, which is down.
func TestNewSiteDeniesNoMissingBranch(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("shop1", trust.NewBranch, "shop")
		snapshot := saveSnapshot(f, "fra1")
		f.Down("shop1", "fra1")
		rebuild(f, rebuilding{key: "new", snapshot: snapshot, force: true})
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Consistently(20*time.Second, "the branch is down", rcodeAt(f, "new ams1", "shop", dns.RcodeServerFailure))
		f.Now("a mistyped name", rcodeAt(f, "new ams1", "shpo", dns.RcodeNameError))
	})
}

// TestBranchFollowsSuccessorOfRevokedSite gives the name of a revoked site to a new one, while a branch is off.
func TestBranchFollowsSuccessorOfRevokedSite(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Settle()
		f.Down("ams1", "shop1")
		f.Retry("the hub misses ams", wanStatusIs(f, "ams1.ams", gossip.StatusFailed, "fra1"))
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
		f.Enrol("next", trust.NewDatacenter, "ams")
		f.WantNode("fra1", "next", "ams")
		f.Up("shop1")
		well := lab.All(resolves(f, "shop1", "next.node.ams.consul.", "next"), wanIsWhole(f), func() error {
			problems := f.Nodes["shop1"].Pools.Problems()
			return lab.Unless(len(problems) == 0, "the branch reports %v", problems)
		})
		f.Eventually(lab.Recovery, "the branch has returned", well)
		f.Consistently(15*time.Second, "afterwards", well)
	})
}

func TestForgottenSiteKeepsItsNameUntilRevoked(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		invite := func() error {
			_, err := f.Request("fra1", f.Root, "PUT /v1/enrolment/invite", `{"Role": "branch", "Site": "ams"}`)
			return err
		}
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Settle()
		f.WantRefusal(invite(), "consul revoke -site=ams")
		f.Must(f.Leave(f.Nodes["ams1"]))
		f.Insist("fra1", "PUT /v1/operator/federation/forget/ams", "")
		f.Eventually(5*time.Second, "forgotten", rcodeAt(f, "fra1", "ams", dns.RcodeNameError))
		f.WantRefusal(invite(), "is not connected")
		f.WantRefusal(invite(), "consul revoke -site=ams")
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Site": "ams"}`)
		f.Eventually(time.Minute, "the name is free", invite)
	})
}
