package enrolment_test

import (
	"strings"
	"testing"

	"consul.internal/test/lab"
)

// TestRemovePeerTakesTheLeader checks that one request is enough, although the leader passes its removal on to a successor.
func TestRemovePeerTakesTheLeader(t *testing.T) {
	for _, at := range []string{"fra1", "fra2", "c"} {
		t.Run(at, func(t *testing.T) {
			lab.WithFleet(t, func(f *lab.Fleet) {
				enrolWatcher(f)
				leader := strings.Trim(f.Insist(at, "GET /v1/status/leader", ""), "\"\n")
				if _, err := f.Request(at, f.Root, "DELETE /v1/operator/raft/peer?address="+leader, ""); err != nil {
					f.T.Fatal(err)
				}
				if now := f.Insist("fra3", "GET /v1/status/leader", ""); strings.Contains(now, leader) {
					f.T.Errorf("%s still leads", leader)
				}
			})
		})
	}
}
