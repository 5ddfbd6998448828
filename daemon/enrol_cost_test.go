package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// enrolmentAllocations returns the allocations of one enrolment, with the leader's pass after it, at a server that has records of
// other machines. It fails the test if an enrolment rewrites those records.
func enrolmentAllocations(t *testing.T, machines int) (allocations int) {
	const enrolments = 10
	synctest.Test(t, func(t *testing.T) {
		id, err := trust.Found(trust.Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, time.Now())
		mustSucceed(t, err)
		var records []*trust.Machine
		for i := range machines {
			key := trust.KeyID(fmt.Append(nil, i))
			records = append(records, &trust.Machine{Name: key, Site: id.Self.Site, Key: key, Invitation: key[:12]})
		}
		id.Ledger = id.Ledger.Merge(trust.Of(records...))
		f := &fleet{cluster: newCluster(t), root: id.Management}
		f.install(f.add(spec{key: "fra1"}), &identity.EnrolResult{Identity: id, Primary: "fra"})
		code := f.invite("fra1", rpc.InviteRequest{Role: trust.Client, Uses: enrolments})
		ip, path := f.add(spec{key: "new"}).ip, filepath.Join(f.identityDir("fra1"), identity.File)
		time.Sleep(10 * time.Second)

		saved, err := os.ReadFile(path)
		mustSucceed(t, err)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range enrolments {
			_, err := f.apply(ip, fmt.Sprint("new", i), code)
			mustSucceed(t, err)
			time.Sleep(time.Second)
		}
		runtime.ReadMemStats(&after)
		allocations = int(after.Mallocs-before.Mallocs) / enrolments

		if now, err := os.ReadFile(path); err != nil || string(now) != string(saved) {
			t.Errorf("enrolments beside %d machines have rewritten %s (error: %v)", machines, identity.File, err)
		}
		if got := len(f.identity("fra1").Ledger.Clients); got != machines+enrolments {
			t.Errorf("the server's disk has %d client agents, want %d", got, machines+enrolments)
		}
	})
	return allocations
}

func TestEnrolmentCostIgnoresOtherMachines(t *testing.T) {
	const few, many = 10, 810
	small, large := enrolmentAllocations(t, few), enrolmentAllocations(t, many)
	t.Logf("an enrolment makes %d allocations beside %d machines, and %d beside %d", small, few, large, many)
	if large-small >= many-few {
		t.Errorf("%d more machines cost %d more allocations, want less than one for each", many-few, large-small)
	}
}
