package cluster_test

import (
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestFlushNamesTheSilent flushes a datacenter just after one of its agents has died, and again when the others know it.
func TestFlushNamesTheSilent(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 1c2", nil, func(s *lab.Sites) {
		flush := func(want string) {
			s.T.Helper()
			out := lab.Insist(s, "1c1", rpc.PoolFlushDNS, &rpc.FlushDNSRequest{Name: "example.com"})
			if out.Confirmed != 2 || len(out.Unconfirmed) != 1 || out.Unconfirmed["1c2"] != want {
				s.T.Errorf("got %+v, want 1c2 with %q", out, want)
			}
		}
		s.Down("1c2")
		flush("did not answer; try again")
		s.Eventually(time.Minute, "the pool loses 1c2", seesAlive(s.Nodes["1s1"], 2), seesAlive(s.Nodes["1c1"], 2))
		flush("has failed; if it still runs, flush it by itself")
	})
}
