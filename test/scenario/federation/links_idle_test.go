package federation_test

import (
	"testing"
	"time"

	"consul.internal/test/lab"
)

// idleLinks checks for a minute that the client agent of dc2 has current names of the given datacenters. It also checks what
// their links to dc1 carry besides gossip.
func idleLinks(s *lab.Sites, when string, datacenters ...string) {
	s.T.Helper()
	carried := func(sign int, sum map[string]int) {
		for _, l := range s.Nodes["1s1"].Pools.WAN().Links() {
			sum[l.Datacenter] += sign * (int(l.Sent+l.Received) - int(l.Gossip))
		}
	}
	sum := map[string]int{}
	carried(-1, sum)
	var current []lab.Look
	for _, dc := range datacenters {
		current = append(current, s.Answers("2c1", "web.service.dc"+dc, "NOERROR 10.9.0."+dc))
	}
	s.Consistently(time.Minute, when, current...)
	carried(1, sum)
	s.T.Logf("%s: bytes in a minute: %v", when, sum)
	for _, dc := range datacenters {
		const least, most = 10_000, 18_000 // a heartbeat takes 6 KB, so a third one does not fit
		if n := sum["dc"+dc]; n < least || n > most {
			s.T.Errorf("%s: the link of dc%s carries %d bytes in a minute", when, dc, n)
		}
	}
}

// TestIdleLinks checks that a link has one heartbeat in each direction, also during and after outages.
func TestIdleLinks(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 2c1 3s1 4s1", map[string]string{"2": "1s1", "3": "1s1", "4": "1s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		s.Now("at the start", allReach(s))
		time.Sleep(time.Minute) // until the connections of those calls have closed
		idleLinks(s, "at the start", "2", "3", "4")

		s.Net.Host(s.Nodes["4s1"].IP).Freeze()
		s.Eventually(staleTime, "dc4 is frozen", s.Answers("2c1 2s1 3s1", "web.service.dc4", "NOERROR stale 10.9.0.4"))
		time.Sleep(30 * time.Second) // until the calls that its failure causes have ended
		idleLinks(s, "while dc4 is frozen", "2", "3")

		s.Net.Host(s.Nodes["4s1"].IP).Thaw()
		s.Down("1s1")
		s.Up("1s1")
		s.Eventually(10*time.Second, "after a restart of the hub", s.Answers("2c1 3s1", "web.service.dc4", "NOERROR 10.9.0.4"))
		time.Sleep(time.Minute) // until the connections of the restart have closed
		idleLinks(s, "after a restart of the hub", "2", "3", "4")
	})
}
