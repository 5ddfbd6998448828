package daemon_test

import (
	"os"
	"testing"
	"time"
)

// TestNewServerDeniesNoDatacenter checks that a server with an empty disk does not say NXDOMAIN for a datacenter that is down (R1).
func TestNewServerDeniesNoDatacenter(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 2s1 2s2 2s3 3s1", nil, func(s *sites) {
		s.down("3s1", "2s3")
		time.Sleep(time.Minute)
		mustSucceed(s.t, os.RemoveAll(s.nodes["2s3"].dir))
		s.up("2s3")
		for i := 0; i < 50 && !s.t.Failed(); i++ {
			time.Sleep(100 * time.Millisecond)
			s.expect("while it joins", "2s3", "web.service.dc3", "SERVFAIL")
		}
		s.expect("when it has joined", "2s3", "web.service.dc9", "NXDOMAIN")
	})
}
