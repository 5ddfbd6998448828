package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
)

const month = 30 * 24 * time.Hour

// jump passes over a quiet time. All agents are off meanwhile, and only the named ones start again.
func (f *fleet) jump(d time.Duration, keys string) {
	f.t.Helper()
	for _, n := range f.running(false) {
		mustSucceed(f.t, f.stop(n))
	}
	time.Sleep(d)
	f.wake(keys)
}

func (f *fleet) wake(keys string) {
	f.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		mustSucceed(f.t, f.start(f.nodes[key]))
	}
}

// wantWorking waits until the machines have fresh certificates below one root, and each resolves a new service of each one's datacenter.
func (f *fleet) wantWorking(keys string) {
	f.t.Helper()
	all, service := strings.Fields(keys), fmt.Sprint("s", time.Now().UnixNano())
	for _, key := range all {
		f.eventually("the certificate of "+key, func() error {
			if id := f.identity(key); id.NeedsRenewal(time.Now()) || id.Ledger.RootID() != f.identity(all[0]).Ledger.RootID() {
				return fmt.Errorf("it is due, or has another root than %s", all[0])
			}
			return nil
		})
		dc := f.identity(key).Self.Site.Datacenter
		f.must(all[0], "PUT /v1/catalog/register?dc="+dc, fmt.Sprintf(
			`{"Node": "outside-%s", "Address": %q, "Service": {"Service": %q}}`, key, f.nodes[key].ip, service))
		for _, at := range all {
			f.wantAddress(at, service+".service."+dc+".consul.", key, true)
		}
		f.wantWeb(all[0], key, dc)
	}
}

// TestEnrolledForThreeYears lets no operator touch a machine that returns.
func TestEnrolledForThreeYears(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const fra, ams, shop = " fra1 fra-c ", " ams1 ams2 ams3 ams-c ", " shop1 shop-c "
		began := time.Now()
		f.enrol("fra-c", trust.Client, "fra")
		beforeAMS := f.must("fra1", "GET /v1/snapshot", "")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("ams2", trust.Server, "ams")
		f.enrol("ams3", trust.Server, "ams")
		f.enrol("ams-c", trust.Client, "ams")
		f.enrol("shop1", trust.NewBranch, "shop")
		f.enrol("shop-c", trust.Client, "shop")
		f.wantWorking("fra-c" + ams + shop)

		f.t.Log("the others renew while the primary is down")
		f.jump(4*month, ams+shop)
		f.wantWorking(ams)
		f.wantWeb("shop-c", "shop-c", "shop")
		f.wake(fra)

		f.t.Log("the branch and the servers of ams are off for six months, and miss a new root and a restore")
		f.jump(2*month, fra+"ams-c")
		f.must("fra-c", "PUT /v1/enrolment/replace-root", "")
		f.must("fra1", "PUT /v1/snapshot", beforeAMS)
		time.Sleep(time.Minute) // the gossip keys are replaced
		f.wantWorking("fra-c")
		f.jump(4*month, fra+ams+shop)
		f.wantWorking("fra-c" + ams + shop)

		f.t.Log("ams is promoted and replaces the root while fra is off")
		f.jump(12*month, ams+shop)
		f.must("ams1", "PUT /v1/operator/federation/promote", "{}")
		f.must("ams-c", "PUT /v1/enrolment/replace-root", "")
		time.Sleep(time.Minute)
		f.wantWorking(ams)
		f.jump(3*365*24*time.Hour-time.Since(began), fra+ams+shop)
		f.wantWorking(ams + "fra-c" + shop)
		f.must("fra-c", "PUT /v1/acl/policy", `{"Name": "last"}`)
		for _, dc := range []string{"ams", "fra", "shop"} {
			f.eventually("replication in "+dc, func() error {
				if d := f.nodes[dc+"1"].d; d.Primary() != "ams" || d.Store().State().ACLs(nil).PolicyNamed("last") == nil {
					return fmt.Errorf("the policy is missing, and the primary is %s", d.Primary())
				}
				return nil
			})
		}
	})
}

// TestEnrolledRootRetires checks that running agents change their certificates without a restart, and go on answering.
func TestEnrolledRootRetires(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra-c", trust.Client, "fra")
		f.must("fra-c", "PUT /v1/enrolment/replace-root", "")
		for end := time.Now().Add(trust.RootOverlap + time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
			if addrs, err := f.resolve("fra-c", "web.service.consul."); len(addrs) != 2 {
				f.t.Fatalf("%s before the end: %v, %v", time.Until(end), addrs, err)
			}
		}
		f.wantWorking("fra2 fra-c")
	})
}
