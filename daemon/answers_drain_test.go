package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// TestDrainNeedsNoPrimary drains dc2 while the primary is down, and then cuts a client agent off until the drain has ended.
func TestDrainNeedsNoPrimary(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 2s1 2c1 3s1 3c1", func(string) string { return denying(rootToken, true) }, func(s *sites) {
		const all = "2s1 2c1 3s1 3c1"
		s.place("2s1", "web", "10.2.0.1")
		s.place("3s1", "web", "10.3.0.1")
		s.resolver("web", `"Failover": {"*": {"Datacenters": ["dc3"]}}`)
		time.Sleep(15 * time.Second)
		s.expect("at first", "2s1 2c1", "web.service", "NOERROR 10.2.0.1")
		s.expect("at first", all, "web.service.dc3", "NOERROR 10.3.0.1")
		s.down("1s1")
		time.Sleep(time.Minute)

		in := &rpc.DrainRequest{
			Target: rpc.Target{Datacenter: "dc2", Token: s.token}, Order: catalog.DrainOrder{WholeDatacenter: true, For: time.Minute},
		}
		preview := fmt.Sprint(insist(s, "3c1", rpc.DrainPreview, in).Preview.Services)
		if want := "[{consul 0 1 nowhere []} {web 0 1 moves [web in dc3]}]"; preview != want {
			s.t.Errorf("the preview is %s, want %s", preview, want)
		}
		d := insist(s, "3c1", rpc.DrainStart, in).Drain
		time.Sleep(time.Second)
		s.expect("drained", all, "web.service", "NOERROR 10.3.0.1")
		s.expect("drained", all, "web.service.dc2", "NOERROR 10.2.0.1")

		s.between("2c1", "", s.net.Cut)
		time.Sleep(time.Until(d.Until) - time.Second)
		s.expect("before the end", "2c1", "web.service", "NOERROR stale 10.3.0.1")
		time.Sleep(time.Second)
		s.expect("at the end", "2c1", "web.service", "NOERROR stale 10.2.0.1")
		time.Sleep(time.Second)
		if _, left := s.nodes["2s1"].d.Store().State().Drains(nil); len(left) > 0 {
			s.t.Errorf("the leader has kept %+v", left[0])
		}
	})
}
