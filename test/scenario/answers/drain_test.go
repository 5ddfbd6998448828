package answers_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestDrainNeedsNoPrimary drains dc2 while the primary is down, and then cuts a client agent off until the drain has ended.
func TestDrainNeedsNoPrimary(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2c1 3s1 3c1", func(string) string { return lab.Denying(lab.RootToken, true) }, func(s *lab.Sites) {
		const all = "2s1 2c1 3s1 3c1"
		s.Place("2s1", "web", "10.2.0.1")
		s.Place("3s1", "web", "10.3.0.1")
		s.Resolver("web", `"Failover": {"*": {"Datacenters": ["dc3"]}}`)
		s.AwaitReplication()
		s.Expect("at first", "2s1 2c1", "web.service", "NOERROR 10.2.0.1")
		s.Expect("at first", all, "web.service.dc3", "NOERROR 10.3.0.1")
		s.Down("1s1")
		time.Sleep(longOutage)

		in := &rpc.DrainRequest{
			Target: rpc.Target{Datacenter: "dc2", Token: s.Token}, Order: catalog.DrainOrder{WholeDatacenter: true, For: time.Minute},
		}
		preview := fmt.Sprint(lab.Insist(s, "3c1", rpc.DrainPreview, in).Preview.Services)
		if want := "[{consul 0 1 nowhere []} {web 0 1 moves [web in dc3]}]"; preview != want {
			s.T.Errorf("the preview is %s, want %s", preview, want)
		}
		d := lab.Insist(s, "3c1", rpc.DrainStart, in).Drain
		s.Eventually(time.Second, "drained",
			s.Answers(all, "web.service", "NOERROR 10.3.0.1"),
			s.Answers(all, "web.service.dc2", "NOERROR 10.2.0.1"))

		s.Sever("2c1", "")
		time.Sleep(time.Until(d.Until) - time.Second)
		s.Expect("before the end", "2c1", "web.service", "NOERROR stale 10.3.0.1")
		time.Sleep(time.Second)
		s.Expect("at the end", "2c1", "web.service", "NOERROR stale 10.2.0.1")
		s.Eventually(time.Second, "the drain is removed", func() error {
			if _, left := s.Nodes["2s1"].Store.State().Drains(nil); len(left) > 0 {
				return fmt.Errorf("the leader has kept %+v", left[0])
			}
			return nil
		})
	})
}
