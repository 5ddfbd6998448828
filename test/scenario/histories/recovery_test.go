package histories_test

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/warning"
	"consul.internal/model/lineage"
	"consul.internal/test/lab"
)

// recoverAlone cuts the power of all servers, and recovers a, which then gets the key "recovered".
func (s *site) recoverAlone(servers string) {
	s.T.Helper()
	s.down(servers)
	s.recover("a")
	s.up("a")
	s.write("a", "recovered")
}

func forThreeAndFive(t *testing.T, test func(s *site, servers string)) {
	t.Parallel()
	for _, servers := range []string{"abc", "abcde"} {
		t.Run(servers, func(t *testing.T) { withSite(t, servers, func(s *site) { test(s, servers) }) })
	}
}

func TestCase04NewAddresses(t *testing.T) {
	forThreeAndFive(t, func(s *site, servers string) {
		leader, others := s.leader()
		s.down(others)
		_ = s.takesWrite(leader, "unsure")() // the others may elect a server that lacks this entry
		s.down(leader)
		for _, key := range keys(servers) {
			s.Move(s.Nodes[key], "")
		}
		s.recover(servers)
		s.up(others)
		s.Consistently(4*time.Second, "DNS does not wait", s.stopped(others))
		s.Eventually(5*time.Second, "the cluster starts", s.takesWrite(others[:1], "late"))
		s.up(leader)
		s.end(servers, "early late", "", "")
		s.wantStill()
	})
}

func TestCase05NewerSurvivorLeads(t *testing.T) {
	withSite(t, "abcde", func(s *site) {
		deposed, others := s.leader()
		newer := others[:1]
		mend := s.cut(deposed, others)
		_ = s.takesWrite(deposed, "unacknowledged")()
		s.write(newer, "acknowledged")
		s.down("abcde")
		mend()
		survivors := min(deposed, newer) + max(deposed, newer)
		s.recover(survivors)
		s.up(deposed)
		s.pass(2 * time.Second)
		s.down(deposed)
		s.up(deposed + newer)
		s.end(survivors, "early acknowledged", "unacknowledged", "")
		s.wantStill()
	})
}

// TestSurvivorsAreRecoveredInTurn recovers each survivor while the other one runs. The first one then leads with the vote of the second.
func TestSurvivorsAreRecoveredInTurn(t *testing.T) {
	withSite(t, "abcde", func(s *site) {
		s.down("cde")
		for _, server := range keys("ab") {
			s.Must(s.Stop(s.Nodes[server]))
			s.recoverOn(server, "ab")
			s.up(server)
			s.write(server, "recovered")
			s.pass(10 * time.Second)
		}
		s.end("ab", "early recovered", "", "b")
		s.down("b")
		s.up("b")
		s.Eventually(lab.Recovery, "the report", s.says("a", "recovery-superseded", "No write was undone"), s.omits("a", "history-dropped"))
		s.Must(os.Remove(s.Nodes["b"].Store.Forks().Reports(s.T.Context())[0].Saved[0]))
		s.Now("the file is deleted", s.omits("a", "recovery-superseded"))
	})
}

// TestUntriedRecoveryHasOwnWrite gives up a recovery whose log has an entry that the other servers lack.
func TestUntriedRecoveryHasOwnWrite(t *testing.T) {
	withSite(t, "abcde", func(s *site) {
		deposed, others := s.leader()
		s.down(others)
		_ = s.takesWrite(deposed, "unsure")()
		s.down(deposed)
		s.recoverOn(deposed, deposed+others[:1])
		s.up(deposed)
		s.pass(10 * time.Second)
		s.up(others[1:])
		s.Eventually(lab.Recovery, "the report", s.says(others[1:2], "history-dropped"), s.omits(others[1:2], "recovery-superseded"))
	})
}

func TestCase11LostServerReturns(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.recoverAlone("abc")
		s.up("b")
		s.end("ab", "early recovered", "", "")
		s.wantStill()
	})
}

func TestCase12LostServerHasNewerData(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.down("a")
		s.write("b", "newer")
		s.recoverAlone("bc")
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("b"), s.says("a", "another history", "comes from a recovery"))
		s.keepsWriting("a")
		s.Now("b waits", s.store("b", "newer", "recovered"), s.gaveWay(""))
		s.giveWay("b")
		s.end("ab", "early recovered", "newer", "b")
	})
}

// TestCase12KeptHistoryNeedsQuorum keeps the newer data of the one server that has returned.
func TestCase12KeptHistoryNeedsQuorum(t *testing.T) {
	forThreeAndFive(t, func(s *site, servers string) {
		s.down("a")
		s.write("b", "newer")
		s.recoverAlone(servers[1:])
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("b"), s.says("a", "another history"))
		want := map[string]string{"abc": "", "abcde": "cde"}[servers]
		if got := strings.Join(s.giveWay("a").Needed, ""); got != want {
			s.T.Errorf("give-way says that the kept history needs %q, want %q", got, want)
		}
		if want != "" {
			s.pass(10 * time.Second)
			s.Now("the advice", s.says("a", "no-leader", "Most servers are lost"), s.says("b", "no-leader"))
			s.down("b")
			s.recover("b")
			s.up("b")
		}
		s.write("a", "late")
		s.Eventually(lab.Recovery, "one history", s.store("ab", "early newer late", "recovered"))
	})
}

func TestCase13LostServersReturnTogether(t *testing.T) {
	forThreeAndFive(t, func(s *site, servers string) {
		s.recoverAlone(servers)
		s.up(servers[1:])
		s.end(servers, "early recovered", "", "")
		s.wantStill()
	})
}

// splitByRecovery recovers a during a partition, lets both sides write, and ends the partition. b and c have the key "majority".
func (s *site) splitByRecovery() {
	s.T.Helper()
	mend := s.cut("a", "bc")
	s.recoverAlone("a")
	s.write("b", "majority")
	mend()
	s.join("a", "b")
	s.Eventually(10*time.Second, "they meet", s.stopped("abc"))
}

func TestCase14BothSidesHaveWritten(t *testing.T) {
	t.Parallel()
	t.Run("keep the majority", func(t *testing.T) {
		withSite(t, "abc", func(s *site) {
			s.splitByRecovery()
			s.Consistently(30*time.Second, "nobody gives way", s.stopped("abc"), s.gaveWay(""))
			for _, line := range []string{"PUT /v1/kv/refused", "GET /v1/kv/early?consistent"} {
				if _, err := s.request("b", line); err == nil || !strings.Contains(err.Error(), "No cluster leader") {
					t.Errorf("%s at a stopped server: %v, want no leader", line, err)
				}
			}
			s.giveWay("a")
			s.end("abc", "early majority", "recovered", "a")
		})
	})
	t.Run("keep the recovery", func(t *testing.T) {
		withSite(t, "abc", func(s *site) {
			s.splitByRecovery()
			s.giveWay("b") // a and b are then a majority of the voters of c
			s.end("abc", "early recovered", "majority", "bc")
		})
	})
	t.Run("restart", func(t *testing.T) {
		withSite(t, "abc", func(s *site) {
			s.splitByRecovery()
			s.Down("a", "b", "c")
			s.up("a")
			s.Consistently(5*time.Second, "before it meets the others", s.stopped("a"))
			s.up("bc")
			s.Consistently(15*time.Second, "afterwards", s.stopped("abc"))
		})
	})
	t.Run("switch one side off", func(t *testing.T) {
		withSite(t, "abc", func(s *site) {
			s.splitByRecovery()
			s.Down("a")
			s.Consistently(12*time.Second, "the rival may return", s.stopped("bc"))
			s.write("b", "late")
		})
	})
	t.Run("force-leave", func(t *testing.T) {
		withSite(t, "abc", func(s *site) {
			s.splitByRecovery()
			if reply := s.Nodes["c"].Do("PUT /v1/agent/force-leave/a", nil); reply.Status != http.StatusOK || reply.Header.Get(warning.Header) != "" {
				s.T.Errorf("force-leave of a rival: %+v, want status 200 without a warning", reply)
			}
			s.write("b", "late")
			s.down("bc")
			s.up("bc")
			s.write("b", "late")
			s.keepsWriting("b")
			s.Now("a keeps its data", s.stopped("a"), s.store("a", "recovered", "majority"))
		})
	})
}

// TestCase14KeptHistoryIsLost loses the recovered server just after another one has given way to it.
func TestCase14KeptHistoryIsLost(t *testing.T) {
	withSite(t, "abcde", func(s *site) {
		mend := s.cut("a", "bcde")
		s.recoverAlone("a")
		s.write("b", "majority")
		mend()
		s.join("a", "b")
		s.Eventually(10*time.Second, "they meet", s.stopped("abcde"))
		s.giveWay("b")
		s.Down("a")
		s.write("c", "late")
		s.Eventually(lab.Recovery, "the report", s.says("c", "kept-history-missing", s.raftFile("b", "dropped")))
		s.Now("b refuses its former history", s.store("b", "", "majority"))
		s.Down("b")
		s.Must(os.Remove(s.raftFile("b", "dropped")))
		s.up("b")
		s.Eventually(lab.Recovery, "b returns", s.store("b", "majority late", ""))
	})
}

func TestCase14LeaderElectedUnseen(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.recoverAlone("abc")
		mend := s.cut("a", "bc")
		s.up("bc")
		s.write("b", "majority")
		mend()
		s.join("b", "a")
		s.Eventually(10*time.Second, "they meet", s.stopped("abc"))
		s.Consistently(30*time.Second, "nobody gives way", s.stopped("abc"), s.gaveWay(""))
		s.giveWay("c")
		s.end("abc", "early recovered", "majority", "bc")
	})
}

// abandonRecovery leaves a peers.json on a, while b and c store the key "majority".
func (s *site) abandonRecovery() {
	s.T.Helper()
	s.down("abc")
	s.recover("a")
	s.up("bc")
	s.write("b", "majority")
}

func TestCase15AbandonedRecovery(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.abandonRecovery()
		s.up("a")
		s.keepsWriting("b")
		s.end("abc", "early majority", "", "")
		s.wantStill()
		if exists(s.raftFile("a", lineage.PeersFile)) {
			t.Error("peers.json is still there")
		}
	})
}

// TestCase15HalfAppliedRecovery lets one of two survivors apply its file before the lost servers return.
func TestCase15HalfAppliedRecovery(t *testing.T) {
	withSite(t, "abcde", func(s *site) {
		s.down("abcde")
		s.recover("ab")
		s.up("a")
		s.pass(10 * time.Second)
		s.up("cde")
		s.write("c", "majority")
		s.up("b")
		s.end("abcde", "early majority", "", "a")
	})
}

func TestCase16AbandonedRecoveryBootsFirst(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.abandonRecovery()
		s.down("bc")
		s.up("a")
		s.write("a", "recovered")
		s.up("bc")
		s.Eventually(10*time.Second, "they meet", s.stopped("abc"))
		s.Consistently(30*time.Second, "nobody gives way", s.stopped("abc"), s.gaveWay(""), s.store("bc", "majority", ""))
		s.giveWay("a")
		s.end("abc", "early majority", "recovered", "a")
	})
}

// TestAllServersHaveLeft starts all but the last server to leave, which is the only voter.
func TestAllServersHaveLeft(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		for _, server := range keys("abc") {
			s.Must(s.Leave(s.Nodes[server]))
			s.pass(10 * time.Second)
		}
		s.up("ab")
		advice := []string{"no-leader", "down: c at " + s.Nodes["c"].IP + ":8300", "start the missing servers"}
		s.Eventually(lab.Recovery, "the server to start", s.says("a", advice...), s.says("b", advice...))
		s.up("c")
		s.end("abc", "early", "", "")
	})
}

func TestCase20RemovedServerIsRecovered(t *testing.T) {
	withSite(t, "abcd", func(s *site) {
		s.down("d")
		s.Eventually(lab.Recovery, "the removal", func() error {
			_, err := s.request("a", "PUT /v1/agent/force-leave/d")
			return lab.Unless(len(s.PeersWith(s.Nodes["a"], "")) == 3, "d is still a member: %v", err)
		})
		s.write("a", "majority")
		mend := s.cut("d", "abc")
		s.recover("d")
		s.up("d")
		s.write("d", "recovered")
		mend()
		s.join("d", "a")
		s.keepsWriting("a")
		s.Now("d stops", s.stopped("d"), s.store("abc", "majority", "recovered"), s.gaveWay(""))
	})
}
