package federation_test

import (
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
		allReach(s, "at the start")
		s.Between("1", "2", s.Net.Cut)
		time.Sleep(15 * time.Second)
		allReach(s, "after the cut")
		s.Place("1s1", "db", "10.9.1.1")
		time.Sleep(time.Second)
		s.Expect("after a change", "4s1 5c1", "db.service.dc1", "NOERROR 10.9.1.1")
		for range 600 {
			s.Expect("at the end of the chain", "5c1", "db.service.dc1", "NOERROR 10.9.1.1")
			time.Sleep(100 * time.Millisecond)
		}
		allReach(s, "when gossip has settled")
	})
}

// TestRelaysFormNoLoop takes away the only source of three datacenters that can relay for each other.
func TestRelaysFormNoLoop(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 3s1 4s1", nil, func(s *lab.Sites) {
		s.PlaceEverywhere()
		for _, pair := range [][2]string{{"1", "3"}, {"1", "4"}, {"2", "4"}} {
			s.Between(pair[0], pair[1], s.Net.Cut)
		}
		time.Sleep(15 * time.Second)
		allReach(s, "in a line")
		s.Between("2", "4", s.Net.Heal)
		time.Sleep(15 * time.Second)
		s.Between("1", "2", s.Net.Cut)
		time.Sleep(15 * time.Second)
		for _, key := range []string{"2s1", "3s1", "4s1"} {
			before, _ := s.Nodes[key].Views.Stats("dc1")
			time.Sleep(5 * time.Second)
			if now, _ := s.Nodes[key].Views.Stats("dc1"); now.Connected || now.Sessions != before.Sessions {
				s.T.Errorf("%s still finds a relay for dc1: %+v", key, now)
			}
		}
		s.Between("1", "4", s.Net.Heal)
		time.Sleep(15 * time.Second)
		allReach(s, "from the other end")
	})
}
