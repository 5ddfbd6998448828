package histories_test

import (
	"os"
	"testing"
	"time"

	"consul.internal/model/lineage"
	"consul.internal/test/lab"
)

// drill prepares a recovery on a copy of a server. The live cluster then stores the key "live".
func (s *site) drill(server, clone string) {
	s.T.Helper()
	s.clone(server)
	s.recover(clone)
	s.write(server, "live")
}

// keepsItsName holds if the others send to the original of a server, and DNS returns it.
func (s *site) keepsItsName(server, others string) lab.Look {
	want := s.Nodes[server].IP
	return s.each(others, func(n *lab.Node) error {
		address, _ := n.Pools.Address(s.Nodes[server].ID)
		answer := n.Ask(server + ".node")
		return lab.Unless(address == want+":8300" && answer == "NOERROR "+want, "%s has %s at %s and answers %s, want %s",
			n.Key, server, address, answer, want)
	})
}

// forLeaderAndFollower runs a test with a copy of the leader, and with one of a follower.
func forLeaderAndFollower(t *testing.T, test func(s *site, original, clone, others string)) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			withSite(t, "abc", func(s *site) {
				original, others := s.leader()
				if role == "follower" {
					original, others = others[:1], original+others[1:]
				}
				clone := string(original[0] - 'a' + 'A')
				s.drill(original, clone)
				test(s, original, clone, others)
				s.Down(clone)
				s.end("abc", "early live", "drill", "")
			})
		})
	}
}

func TestCase17DrillOnCopy(t *testing.T) {
	forLeaderAndFollower(t, func(s *site, original, clone, others string) {
		s.up(clone)
		s.keepsWriting(others[1:])
		s.Now("the copy stays out", s.stopped(clone), s.says(clone, "recovery-refused"), s.keepsItsName(original, others))
		s.Down(clone)
		s.up(clone)
		s.keepsWriting(others[1:])
		s.Now("after a restart", s.stopped(clone), s.keepsItsName(original, others))
		if s.takesWrite(clone, "drill")() == nil {
			s.T.Error("the copy has passed a write on to the live cluster")
		}
	})
}

func TestCase17CopyWasIsolated(t *testing.T) {
	forLeaderAndFollower(t, func(s *site, original, clone, others string) {
		mend := s.cut(clone, "abc")
		s.up(clone)
		s.write(clone, "drill")
		mend()
		s.join(clone, others[:1])
		s.Eventually(5*time.Second, "the copy stops", s.stopped(clone))
		s.keepsWriting(others[1:])
		s.Now("the copy stays out", s.stopped(clone), s.keepsItsName(original, others), s.says(others[:1], "at "+s.Nodes[clone].IP))
		s.wantRefusal(clone, "another machine runs with this server's node ID")
	})
}

// TestCase17ThirdServerIsOff checks the drill while the cluster needs the copy's original for its quorum.
func TestCase17ThirdServerIsOff(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.drill("a", "A")
		s.down("c")
		mend := s.cut("A", "abc")
		s.up("A")
		s.write("A", "drill")
		mend()
		s.join("A", "b")
		s.Eventually(10*time.Second, "the copy stops", s.stopped("A"))
		s.keepsWriting("b")
		s.Down("A")
		s.up("c")
		s.end("abc", "early live", "drill", "")
	})
}

// TestCase17CopyOfOnlyServer has a peers.json with the present voters.
func TestCase17CopyOfOnlyServer(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.drill("a", "A")
		s.up("A")
		s.keepsWriting("a")
		s.Now("the copy stays out", s.stopped("A"), s.says("A", "recovery-refused"))
	})
}

// TestCase17ClusterWasOff starts the cluster beside a running drill. Its servers have no newer data, as in case 13.
func TestCase17ClusterWasOff(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.down("abc")
		s.clone("a")
		s.recover("A")
		s.up("A")
		s.write("A", "drill")
		s.up("abc")
		s.join("A", "b")
		s.Eventually(lab.Recovery, "the copy stops", s.stopped("A"))
		s.write("b", "live")
		s.Down("A")
		s.end("abc", "early live", "drill", "")
	})
}

// TestRefusedServerRejoins abandons a recovery on a server that has really moved.
func TestRefusedServerRejoins(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.abandonRecovery()
		s.Move(s.Nodes["a"], "")
		s.up("a")
		s.Consistently(30*time.Second, "it stays out", s.stopped("a"))
		s.Now("the report", s.says("b", "recovery-refused", "sudo rm "))
		s.Must(os.Remove(s.raftFile("a", lineage.RefusedPeersFile)))
		s.end("abc", "early majority", "", "")
		s.wantStill()
	})
}

func TestCase18TwinOfOnlyServer(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.Add(lab.Spec{Key: "w", Join: []string{"a"}})
		s.Up("w")
		s.write("w", "first")
		s.down("a")
		s.clone("a")
		s.up("A")
		s.write("w", "moved")
		s.Now("a move is no twin", func() error { return lab.Unless(s.says("A", "node-runs-twice")() != nil, "a twin is reported") })
		s.up("a")
		both := []string{"node-runs-twice", s.Nodes["a"].IP + ":", s.Nodes["A"].IP + ":"}
		s.Eventually(20*time.Second, "the twins are reported", s.says("a", both...), s.says("A", both...), s.says("w", both...))
		s.Now("nobody gives way", s.gaveWay(""))
	})
}

func TestCase19DrillOnAllCopies(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.clone("abc")
		s.Add(lab.Spec{Key: "r", Server: true, Join: keys("abc"), Flags: []string{"-read-replica"}})
		s.Up("r")
		s.write("r", "live")
		s.Eventually(lab.Recovery, "the replica is a member", s.store("r", "live", ""))
		s.Must(s.Leave(s.Nodes["r"]))
		s.add("d", 0)
		s.add("e", 0)
		mend := s.cut("ABCde", "abc")
		s.up("ABCde")
		for _, key := range keys("BCde") {
			s.join(key, "A")
		}
		s.awaitVoters("ABCde")
		for _, key := range keys("BC") {
			s.Must(s.Leave(s.Nodes[key]))
		}
		s.awaitVoters("Ade")
		s.write("A", "drill")
		s.Eventually(lab.Freshness, "the drill is replicated", s.store("de", "drill", ""))
		mend()
		s.join("d", "b")
		apart := []lab.Look{s.gaveWay(""), s.store("abc", "live", "drill"), s.store("de", "drill", "live")}
		s.Consistently(30*time.Second, "the sides meet", apart...)
		s.Now("the report", s.says("b", "another history"))
		s.Down("A")
		s.down("b")
		s.up("b") // it forgets the twin
		s.Consistently(30*time.Second, "the copy of a is off", apart...)
		s.Down("d", "e")
		s.end("abc", "early live", "drill", "")
	})
}

// TestCase21CopyOfOnlyServerGrows rehearses a move to new servers on a copy, which then leaves or is switched off.
func TestCase21CopyOfOnlyServerGrows(t *testing.T) {
	t.Parallel()
	for name, leaves := range map[string]bool{"the copy leaves": true, "the copy is off": false} {
		t.Run(name, func(t *testing.T) {
			withSite(t, "a", func(s *site) {
				s.clone("a")
				s.down("a")
				s.up("a")
				s.write("a", "live")
				s.add("d", 0)
				s.add("e", 0)
				mend := s.cut("Ade", "a")
				s.up("Ade")
				s.join("d", "A")
				s.join("e", "A")
				s.awaitVoters("Ade")
				s.write("A", "drill")
				if leaves {
					s.Must(s.Leave(s.Nodes["A"]))
				} else {
					s.down("A")
				}
				s.write("d", "drill")
				mend()
				s.join("d", "a")
				s.Consistently(time.Minute, "the sides meet", s.gaveWay(""), s.store("a", "live", "drill"))
				s.Now("the report", s.stopped("a"), s.says("a", "another history", "consul operator raft give-way"))
				s.Down("d", "e")
				s.write("a", "later")
				s.Now("the drill is off", s.gaveWay(""), s.store("a", "early live later", "drill"))
			})
		})
	}
}

// TestCopiesOfAllServersWrite lets a cluster meet its copy. Neither pauses, because any copy could otherwise stop the cluster.
func TestCopiesOfAllServersWrite(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		s.clone("abc")
		mend := s.cut("ABC", "abc")
		s.up("ABC")
		s.join("B", "A")
		s.join("C", "A")
		s.write("A", "drill")
		s.write("a", "live")
		s.pass(10 * time.Second)
		mend()
		s.join("A", "b")
		s.Eventually(lab.Recovery, "the report", s.says("a", `"State":"down"`, "two-histories", "Writes are being lost"))
	})
}

func TestCase20OriginalIsOff(t *testing.T) {
	t.Parallel()
	for name, isolated := range map[string]bool{"found at once": false, "isolated at first": true} {
		t.Run(name, func(t *testing.T) {
			withSite(t, "abc", func(s *site) {
				s.drill("a", "A")
				s.down("a")
				s.write("b", "live")
				mend := s.cut("A", "bc")
				if !isolated {
					mend()
				}
				s.up("A")
				if isolated {
					s.write("A", "drill")
					mend()
					s.join("A", "b")
				}
				s.keepsWriting("b")
				s.Now("the copy stops", s.stopped("A"))
				s.Down("A")
				s.up("a")
				s.end("abc", "early live", "drill", "")
			})
		})
	}
}
