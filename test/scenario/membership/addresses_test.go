package membership_test

import (
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var threeServers = []string{"fra1", "fra2", "fra3"}

func skipUnderRace(t *testing.T) {
	if harness.Race {
		t.Skip("raft 1.8.0 has a data race when a server changes its address; see TestNewAddresses in store")
	}
}

// wantWhole waits until the site has its data, and its voters and DNS have the present addresses. No vote may be lost meanwhile.
func (s *site) wantWhole() {
	s.T.Helper()
	whole := lab.All(s.hasVoters(threeServers...), s.answers("c1", "consul.service", threeServers...), s.gives("fra1", "c1"))
	s.Eventually(lab.Recovery, "the site is whole", func() error {
		for _, key := range threeServers {
			s.Must(s.countsVoters(key, 3)())
		}
		return whole()
	})
	s.Eventually(lab.Recovery, "the data are there", s.reads("c1", "old"), s.writes("c1", "old"))
}

func TestServersExchangeAddresses(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	withSite(t, allKinds, 3, func(s *site) {
		for _, moving := range [][]string{threeServers, {"fra1", "fra2"}, {"fra3", "c1", "fra1"}} {
			s.stop("fra1", "fra2", "fra3", "c1")
			s.rotate(moving...)
			s.Up("c1", "fra1", "fra2", "fra3")
			s.wantWhole()
		}
	})
}

func TestExchangedServersStartApart(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	withSite(t, allKinds, 3, func(s *site) {
		s.Down(threeServers...)
		s.rotate(threeServers...)
		for _, key := range threeServers {
			s.Up(key)
			s.Consistently(6*time.Second, key+" has started", s.countsVoters("fra1", 3))
		}
		s.wantWhole()
	})
}

func TestLateServerKeepsItsVote(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	withSite(t, allKinds, 3, func(s *site) {
		s.stop(threeServers...)
		s.rotate(threeServers...)
		s.Up("fra1", "fra2")
		s.Eventually(lab.Recovery, "two servers lead", s.reads("c1", "old"))
		s.Consistently(3*time.Minute, "the third server is late", s.countsVoters("fra1", 3))
		s.Up("fra3")
		s.wantWhole()
	})
}

func TestServersGetUnusedAddresses(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	withSite(t, byHand, 3, func(s *site) {
		s.stop(threeServers...)
		for _, key := range []string{"fra3", "fra1", "fra2"} {
			s.Move(s.Nodes[key], "")
			s.Up(key)
		}
		s.wantWhole()
	})
}

func TestReinstalledServerAtItsAddress(t *testing.T) {
	t.Parallel()
	withSite(t, allKinds, 3, func(s *site) {
		s.Down("fra3")
		s.wipe("fra3")
		s.Up("fra3")
		s.Eventually(time.Minute, "the new disk has the vote", s.hasVoters(threeServers...), s.reads("fra3", "old"))
	})
}
