package daemon_test

import (
	"strings"
	"testing"
)

// TestRemovePeerTakesTheLeader checks that one request is enough, although the leader passes its removal on to a successor.
func TestRemovePeerTakesTheLeader(t *testing.T) {
	for _, at := range []string{"fra1", "fra2", "c"} {
		t.Run(at, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				f.enrolWatcher()
				leader := strings.Trim(f.must(at, "GET /v1/status/leader", ""), "\"\n")
				if _, err := f.request(at, f.root, "DELETE /v1/operator/raft/peer?address="+leader, ""); err != nil {
					f.t.Fatal(err)
				}
				if now := f.must("fra3", "GET /v1/status/leader", ""); strings.Contains(now, leader) {
					f.t.Errorf("%s still leads", leader)
				}
			})
		})
	}
}
