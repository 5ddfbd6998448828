package enrolment_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// enrolmentAllocations returns the allocations of one enrolment, with the leader's pass after it, at a server that has records of
// other machines. It fails the test if an enrolment rewrites those records.
func enrolmentAllocations(t *testing.T, machines int) (allocations int) {
	const enrolments = 10
	lab.Bubble(t, func(t *testing.T) {
		id, err := trust.Found(trust.Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, time.Now())
		harness.Must(t, err)
		var records []*trust.Machine
		for i := range machines {
			key := trust.KeyID(fmt.Append(nil, i))
			records = append(records, &trust.Machine{Name: key, Site: id.Self.Site, Key: key, Invitation: key[:12]})
		}
		id.Ledger = id.Ledger.Merge(trust.Of(records...))
		f := &lab.Fleet{Cluster: lab.NewCluster(t), Root: id.Management}
		f.Install(f.Add(lab.Spec{Key: "fra1"}), &identity.EnrolResult{Identity: id, Primary: "fra"})
		code := f.Invite("fra1", rpc.InviteRequest{Role: trust.Client, Uses: enrolments})
		ip, path := f.Add(lab.Spec{Key: "new"}).IP, filepath.Join(f.IdentityDir("fra1"), identity.File)
		f.Settle()

		saved, err := os.ReadFile(path)
		harness.Must(t, err)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range enrolments {
			_, err := f.Apply(ip, fmt.Sprint("new", i), code)
			harness.Must(t, err)
			time.Sleep(time.Second) // at this pace, the leader makes a pass for each enrolment
		}
		runtime.ReadMemStats(&after)
		allocations = int(after.Mallocs-before.Mallocs) / enrolments

		if now, err := os.ReadFile(path); err != nil || string(now) != string(saved) {
			t.Errorf("enrolments beside %d machines have rewritten %s (error: %v)", machines, identity.File, err)
		}
		if got := len(f.Identity("fra1").Ledger.Clients); got != machines+enrolments {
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
