package clients_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/lab"
)

// partition cuts c1 off from the servers, until they have taken its instance of web out of DNS and for some more time.
func (s *site) partition(more time.Duration) {
	s.Eventually(lab.Recovery, "before the partition", s.serves("fra1 c1", "c1"))
	s.Sever("c", "fra")
	s.Eventually(time.Minute, "in the partition", s.serves("fra1"), s.Answers("c1", "web.service", "NOERROR stale "+s.Nodes["c1"].IP))
	time.Sleep(more)
}

func TestOwnServiceStaysWhenPartitionEnds(t *testing.T) {
	withSites(t, everySecurity(), 1, 1, func(s *site) {
		client := s.Nodes["c1"]
		for round := range 8 {
			s.partition(time.Duration(round*round) * 1130 * time.Millisecond) // the timers of both sides meet in many ways
			s.Mend("c", "fra")
			began := time.Now()
			for got := ""; got != "NOERROR "+client.IP; time.Sleep(10 * time.Millisecond) {
				synctest.Wait() // look only when the agents have finished this instant
				got = client.Ask("web.service")
				if !strings.HasSuffix(got, client.IP) || time.Since(began) > 5*time.Second {
					s.T.Fatalf("round %d: %v after the partition, web is %q, want its instance, and no mark after 5 s", round, time.Since(began), got)
				}
			}
			s.Now("with the first current answer", s.serves("fra1", "c1"))
		}
	})
}
