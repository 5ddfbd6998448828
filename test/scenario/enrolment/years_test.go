package enrolment_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const month = 30 * 24 * time.Hour

// jump passes over a quiet time. All agents are off meanwhile, and only the named ones start again.
func jump(f *lab.Fleet, d time.Duration, keys string) {
	f.T.Helper()
	for _, n := range f.Running(false) {
		harness.Must(f.T, f.Stop(n))
	}
	time.Sleep(d)
	f.Up(strings.Fields(keys)...)
}

// wantWorking waits until the machines have fresh certificates below one root, and each resolves a new service of each one's datacenter.
func wantWorking(f *lab.Fleet, keys string) {
	f.T.Helper()
	all, service := strings.Fields(keys), fmt.Sprint("s", time.Now().UnixNano())
	for _, key := range all {
		f.Retry("the certificate of "+key, func() error {
			if id := f.Identity(key); id.NeedsRenewal(time.Now()) || id.Ledger.RootID() != f.Identity(all[0]).Ledger.RootID() {
				return fmt.Errorf("it is due, or has another root than %s", all[0])
			}
			return nil
		})
		dc := f.Identity(key).Self.Site.Datacenter
		f.Insist(all[0], "PUT /v1/catalog/register?dc="+dc, fmt.Sprintf(
			`{"Node": "outside-%s", "Address": %q, "Service": {"Service": %q}}`, key, f.Nodes[key].IP, service))
		for _, at := range all {
			f.WantAddress(at, service+".service."+dc+".consul.", key, true)
		}
		f.WantWeb(all[0], key, dc)
	}
}

// TestEnrolledForThreeYears lets no operator touch a machine that returns.
func TestEnrolledForThreeYears(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		const fra, ams, shop = " fra1 fra-c ", " ams1 ams2 ams3 ams-c ", " shop1 shop-c "
		began := time.Now()
		f.Enrol("fra-c", trust.Client, "fra")
		beforeAMS := f.Insist("fra1", "GET /v1/snapshot", "")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("ams2", trust.Server, "ams")
		f.Enrol("ams3", trust.Server, "ams")
		f.Enrol("ams-c", trust.Client, "ams")
		f.Enrol("shop1", trust.NewBranch, "shop")
		f.Enrol("shop-c", trust.Client, "shop")
		wantWorking(f, "fra-c"+ams+shop)

		f.T.Log("the others renew while the primary is down")
		jump(f, 4*month, ams+shop)
		wantWorking(f, ams)
		f.WantWeb("shop-c", "shop-c", "shop")
		f.Up(strings.Fields(fra)...)

		f.T.Log("the branch and the servers of ams are off for six months, and miss a new root and a restore")
		jump(f, 2*month, fra+"ams-c")
		f.Insist("fra-c", "PUT /v1/enrolment/replace-root", "")
		f.Insist("fra1", "PUT /v1/snapshot", beforeAMS)
		f.Eventually(time.Minute, "the gossip keys change", keysReplaced(f, "fra1", "fra-c"))
		wantWorking(f, "fra-c")
		jump(f, 4*month, fra+ams+shop)
		wantWorking(f, "fra-c"+ams+shop)

		f.T.Log("ams is promoted and replaces the root while fra is off")
		jump(f, 12*month, ams+shop)
		f.Insist("ams1", "PUT /v1/operator/federation/promote", "{}")
		f.Insist("ams-c", "PUT /v1/enrolment/replace-root", "")
		f.Settle("ams")
		f.Eventually(time.Minute, "the gossip keys change", keysReplaced(f, "ams1", "ams2", "ams3", "ams-c"))
		wantWorking(f, ams)
		jump(f, 3*365*24*time.Hour-time.Since(began), fra+ams+shop)
		wantWorking(f, ams+"fra-c"+shop)
		f.Insist("fra-c", "PUT /v1/acl/policy", `{"Name": "last"}`)
		for _, dc := range []string{"ams", "fra", "shop"} {
			f.Retry("replication in "+dc, func() error {
				if d := f.Nodes[dc+"1"].Agent; d.Primary() != "ams" || d.Store.State().ACLs(nil).PolicyNamed("last") == nil {
					return fmt.Errorf("the policy is missing, and the primary is %s", d.Primary())
				}
				return nil
			})
		}
	})
}

// TestEnrolledRootRetires checks that running agents change their certificates without a restart, and go on answering.
func TestEnrolledRootRetires(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra-c", trust.Client, "fra")
		f.Insist("fra-c", "PUT /v1/enrolment/replace-root", "")
		// Consistently would ask too seldom by the time at which the root retires.
		for end := time.Now().Add(trust.RootOverlap + time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
			if addrs, err := f.Resolve("fra-c", "web.service.consul."); len(addrs) != 2 {
				f.T.Fatalf("%s before the end: %v, %v", time.Until(end), addrs, err)
			}
		}
		wantWorking(f, "fra2 fra-c")
	})
}
