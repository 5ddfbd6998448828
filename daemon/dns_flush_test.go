package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
)

// TestFlushNamesTheSilent flushes a datacenter just after one of its agents has died, and again when the others know it.
func TestFlushNamesTheSilent(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1c1 1c2", nil, func(s *sites) {
		if err := s.kill(s.nodes["1c2"]); err != nil {
			s.t.Fatal(err)
		}
		for _, want := range []string{"did not answer; try again", "has failed; if it still runs, flush it by itself"} {
			out := insist(s, "1c1", rpc.PoolFlushDNS, &rpc.FlushDNSRequest{Name: "example.com"})
			if out.Confirmed != 2 || len(out.Unconfirmed) != 1 || out.Unconfirmed["1c2"] != want {
				s.t.Errorf("got %+v, want 1c2 with %q", out, want)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
		}
	})
}
