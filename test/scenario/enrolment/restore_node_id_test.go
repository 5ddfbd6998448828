package enrolment_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// TestRestorePrecedesNodeID restores a snapshot from before a machine's disk was replaced. Its service must stay in the answers,
// although its agent cannot register at once (R5).
func TestRestorePrecedesNodeID(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c", trust.Client, "fra")
		f.WantWeb("fra1", "c", "fra")
		snapshot, c := saveSnapshot(f, "fra1"), f.Nodes["c"]
		f.Down("c")
		f.Must(os.RemoveAll(c.Dir()))
		c.ID = "00000000-0000-4000-8000-000000000099"
		f.Up("c")
		hasNewID := func() error {
			node, found := f.Nodes["fra1"].Store.State().Node("c")
			return lab.Unless(found && node.ID == c.ID, "the catalog has the node %+v", node)
		}
		answered := func() error {
			addrs, err := f.Resolve("fra1", "web.service.consul.")
			return lab.Unless(slices.Contains(addrs, c.IP), "got %v and the error %v", addrs, err)
		}
		f.Eventually(lab.Recovery, "with the new disk", hasNewID, answered)
		f.Settle()
		f.Net.Cut(c.IP, f.Nodes["fra1"].IP)
		f.Insist("fra1", "PUT /v1/snapshot", snapshot)
		f.Consistently(300*time.Millisecond, "before the agent has heard of the restore", answered)
		f.Net.Heal(c.IP, f.Nodes["fra1"].IP)
		f.Consistently(10*time.Second, "afterwards", answered)
		f.Now("at the end", hasNewID)
	})
}
