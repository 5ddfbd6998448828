package daemon_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// TestRollbackBehindCut puts the primary's disk back, and lets its index overtake the former one before the secondary reaches it.
func TestRollbackBehindCut(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		fra, ams, earlier := f.nodes["fra1"], f.nodes["ams1"], f.t.TempDir()
		mustSucceed(f.t, f.stop(fra), os.CopyFS(earlier, os.DirFS(fra.dir)), f.start(fra))
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "later"}`)
		f.wait(time.Minute)
		if problems := ams.d.FederationProblems(); len(problems) > 0 {
			f.t.Fatalf("a plain restart is reported: %v", problems)
		}

		f.net.Cut(fra.ip, ams.ip)
		mustSucceed(f.t, f.stop(fra), os.RemoveAll(fra.dir), os.CopyFS(fra.dir, os.DirFS(earlier)), f.start(fra))
		for i := range 100 {
			f.must("fra1", fmt.Sprint("PUT /v1/kv/key", i), "")
		}
		f.must("fra1", "PUT /v1/config", `{"Kind": "service-defaults", "Name": "other"}`)
		f.net.Heal(fra.ip, ams.ip)
		f.wantText("ams1", f.root, "GET /v1/operator/federation/status", "has replaced or deleted copies")
	})
}
