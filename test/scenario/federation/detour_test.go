package federation_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestSiteSharesDetourOfHub cuts the hub dc2 off from dc1, so that only dc3 connects them. dc4 is a site of dc2, and dc5 of dc4.
func TestSiteSharesDetourOfHub(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	lab.WithLinks(t, "1s1 1s2 1s3 2s1 3s1 4s1 5s1 5c1", map[string]string{"4": "2s1", "5": "4s1"}, func(s *lab.Sites) {
		s.Distance("1", "3", 60*time.Millisecond)
		s.Distance("2", "3", 30*time.Millisecond)
		s.PlaceEverywhere()
		s.Now("at the start", allReach(s))
		s.Sever("1", "2")
		time.Sleep(staleTime)
		s.Eventually(15*time.Second-staleTime, "after the cut", allReach(s))
		s.Place("1s1", "db", "10.9.1.1")
		s.Eventually(time.Second, "after a change", s.Answers("4s1 5c1", "db.service.dc1", "NOERROR 10.9.1.1"))
		s.Consistently(time.Minute, "at the end of the chain", s.Answers("5c1", "db.service.dc1", "NOERROR 10.9.1.1"))
		s.Now("when gossip has settled", allReach(s))
	})
}

// TestRelaysFormNoLoop takes away the only source of three datacenters that can relay for each other.
func TestRelaysFormNoLoop(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 3s1 4s1", nil, func(s *lab.Sites) {
		s.PlaceEverywhere()
		for _, pair := range [][2]string{{"1", "3"}, {"1", "4"}, {"2", "4"}} {
			s.Sever(pair[0], pair[1])
		}
		time.Sleep(staleTime)
		s.Eventually(15*time.Second-staleTime, "in a line", allReach(s))
		s.Mend("2", "4")
		time.Sleep(15 * time.Second) // dc2 and dc4 retry the direct path, which closes the ring
		s.Sever("1", "2")
		time.Sleep(15 * time.Second) // the deadline for giving up all relays
		before := map[string]uint64{}
		for _, n := range s.Running(true) {
			stats, _ := n.Views.Stats("dc1")
			before[n.Key] = stats.Sessions
		}
		s.Consistently(15*time.Second, "without a source", s.Each("2s1 3s1 4s1", func(n *lab.Node) error {
			if now, _ := n.Views.Stats("dc1"); now.Connected || now.Sessions != before[n.Key] {
				return fmt.Errorf("it still finds a relay for dc1: %+v", now)
			}
			return nil
		}))
		s.Mend("1", "4")
		s.Eventually(15*time.Second, "from the other end", allReach(s))
	})
}

// TestShortcut checks that a server leaves a far relay when the direct path returns (R3), and that it stays still otherwise.
func TestShortcut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		roundTrip time.Duration // to dc2
		via       string        // the relay between dc1 and dc3 at the end
	}{
		"far relay":  {lab.Far().RoundTrip, ""},
		"near relay": {20 * time.Millisecond, "dc2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPath(t, "1s1 2s1 3s1", nil, lab.Path{RoundTrip: c.roundTrip}, func(s *lab.Sites) {
				views := s.Nodes["1s1"].Views
				settlesOn := func(relay, when string) {
					s.Eventually(30*time.Second, when, func() error {
						if st := views.Status("dc3"); !st.Connected || st.Stale || st.Via.Datacenter != relay {
							return fmt.Errorf("the status of dc3 is %+v, want current names through %q", st, relay)
						}
						return nil
					})
					before, _ := views.Stats("dc3")
					time.Sleep(2 * time.Minute)
					if now, _ := views.Stats("dc3"); now.Sessions != before.Sessions {
						s.T.Errorf("%s, the server opened %d more sessions", when, now.Sessions-before.Sessions)
					}
				}
				s.Sever("1", "3")
				settlesOn("dc2", "without the direct path")
				s.Mend("1", "3")
				settlesOn(c.via, "with the direct path")
			})
		})
	}
}
