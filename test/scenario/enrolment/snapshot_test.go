package enrolment_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/agent/identity"
	"consul.internal/model/capability"
	"consul.internal/model/generic"
	"consul.internal/model/trust"
	"consul.internal/store/fsm"
	"consul.internal/test/lab"
)

// TestSnapshotAwaitsLedger asks for a snapshot while raft lacks the ledger, as it does between a new leader's first writes.
func TestSnapshotAwaitsLedger(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Settle()
		deletion := &fsm.ChangeObject{Object: generic.Object{Kind: trust.KindLedger, Name: trust.KindLedger, Level: capability.Continuity}}
		for range 2 { // the leader repairs the first deletion at once, and then pauses
			f.Must(f.Nodes["fra1"].Store.ChangeObject(f.T.Context(), deletion))
			synctest.Wait()
		}
		backup, _, err := identity.ReadBackup(strings.NewReader(saveSnapshot(f, "fra1")))
		f.Must(err)
		if len(backup.Ledger.Roots) != 1 {
			f.T.Errorf("the snapshot has %d roots, want 1", len(backup.Ledger.Roots))
		}
	})
}
