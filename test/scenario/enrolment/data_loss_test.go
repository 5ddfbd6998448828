package enrolment_test

import (
	"fmt"
	"os"
	"testing"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// reportsNoLoss holds if no running server reports that its site has lost its data.
func reportsNoLoss(f *lab.Fleet) lab.Look {
	return func() error {
		for _, n := range f.Running(true) {
			if at := n.EnrolmentStatus().DataLost; !at.IsZero() {
				return fmt.Errorf("%s reports a loss of data at %s, want none", n.Key, at)
			}
		}
		return nil
	}
}

// TestLossOfDataNeedsAllServers takes two sites through events that keep their data, and then empties all servers of one.
func TestLossOfDataNeedsAllServers(t *testing.T) {
	t.Parallel()
	withThreeVoters(t, func(f *lab.Fleet) {
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		still := func(after string) {
			f.T.Helper()
			awaitVoters(f, lab.Recovery)
			f.Now(after, reportsNoLoss(f))
		}
		still("after the enrolments")

		f.Down("fra1", "fra2", "fra3", "ams1")
		f.Up("fra1", "fra2", "fra3", "ams1")
		still("after a power cut")

		first := f.Nodes["fra1"]
		f.Must(f.Stop(first), os.RemoveAll(first.Dir()), f.Start(first))
		still("after one server was emptied")
		f.Insist("fra2", "POST /v1/operator/raft/transfer-leader?id="+first.ID, "")
		still("when that server leads")

		servers := []string{"fra1", "fra2", "fra3"}
		f.Down(servers...)
		for _, key := range servers {
			f.Must(os.RemoveAll(f.Nodes[key].Dir()))
		}
		f.Up(servers...)
		for _, key := range servers {
			wantCondition(f, key, "the servers of fra started a new cluster without their data")
		}
		if at := f.Nodes["ams1"].EnrolmentStatus().DataLost; !at.IsZero() {
			f.T.Errorf("ams1 reports a loss of data at %s, want none", at)
		}
	})
}
