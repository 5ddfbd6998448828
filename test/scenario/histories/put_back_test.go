package histories_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// bootImageFirst lets a found a cluster and grow. It then cuts the power, and starts a from the time when it was alone. The cluster
// has the key "kept", and the image gets the key "doomed".
func (s *site) bootImageFirst(added string) {
	s.T.Helper()
	putBack := s.image("a")
	s.grow(added, "a"+added)
	s.write("a", "kept")
	s.down("a" + added)
	putBack()
	s.up("a")
	s.write("a", "doomed")
}

// wantRefusal checks that a server refuses to give way.
func (s *site) wantRefusal(at, text string) {
	s.T.Helper()
	if status, body := s.Nodes[at].Send("", "PUT /v1/operator/raft/give-way"); status != http.StatusConflict || !strings.Contains(body, text) {
		s.T.Errorf("give-way at %s: %d %s; want status 409 and %q", at, status, body, text)
	}
}

func TestCase06EarlyImageBootsFirst(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.up("bc")
		s.end("abc", "early kept", "doomed", "a")
		s.Now("the report", s.says("b", "server a has dropped its history", "consul snapshot restore -dry-run -only=acls,"))
	})
}

// TestCase21ImageAtNewAddress looks like the original of a copy that has grown, so the image waits for the command.
func TestCase21ImageAtNewAddress(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.down("a")
		s.Move(s.Nodes["a"], "")
		s.up("a")
		s.write("a", "doomed")
		s.up("bc")
		s.Eventually(lab.Recovery, "they meet", s.stopped("a"), s.says("a", "another history", "consul operator raft give-way"))
		s.keepsWriting("b")
		s.Consistently(30*time.Second, "nobody gives way", s.stopped("a"), s.gaveWay(""))
		s.giveWay("a")
		s.end("abc", "early kept", "doomed", "a")
	})
}

func TestCase07ImageStaysStopped(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("a"), s.says("a", "another history", "start c"))
		s.down("b")
		s.Consistently(time.Minute, "the rival is silent", s.stopped("a"))
		s.down("a")
		s.up("a")
		s.Consistently(20*time.Second, "after a restart", s.stopped("a"))
		s.Now("the report", s.says("a", "history-stopped", "start b, c"))
		s.wantRefusal("a", "no server with another history answers")
		s.up("bc")
		s.end("abc", "early kept", "doomed", "a")
	})
}

func TestCase07EndsWithRecovery(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("a"))
		s.down("ab")
		s.recover("a")
		s.up("a")
		s.end("a", "early doomed", "kept", "")
	})
}

func TestCase07EndsWithForceLeave(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("a"))
		s.must("a", "PUT /v1/agent/force-leave/b")
		s.write("a", "late")
	})
}

func TestCase08ImageOfTwoServers(t *testing.T) {
	for _, tt := range []struct{ dropper, kept, lost string }{{"a", "kept", "doomed"}, {"b", "doomed", "kept"}} {
		t.Run(tt.dropper, func(t *testing.T) {
			withSite(t, "a", func(s *site) {
				s.bootImageFirst("b")
				s.up("b")
				s.Eventually(10*time.Second, "they meet", s.stopped("a"))
				s.Consistently(30*time.Second, "nobody gives way", s.stopped("ab"), s.gaveWay(""))
				s.must(tt.dropper, "PUT /v1/operator/raft/give-way?dry-run")
				s.Now("a dry run", s.gaveWay(""))
				s.giveWay(tt.dropper)
				s.wantRefusal(strings.Trim("ab", tt.dropper), "no server with another history answers")
				s.end("ab", "early "+tt.kept, tt.lost, tt.dropper)
			})
		})
	}
}

// TestCase08CommandOnBothSides checks that two simultaneous commands leave one history.
func TestCase08CommandOnBothSides(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("b")
		s.up("b")
		s.Eventually(10*time.Second, "they meet", s.stopped("a"))
		done := make(chan struct{})
		for _, key := range keys("ab") {
			go func() {
				_, _ = s.request(key, "PUT /v1/operator/raft/give-way") // either may be refused
				done <- struct{}{}
			}()
		}
		<-done
		<-done
		if s.gaveWay("ab")() == nil {
			t.Error("both servers have given way")
		}
	})
}

func TestCase09ImageHasAddedServer(t *testing.T) {
	withSite(t, "a", func(s *site) {
		s.bootImageFirst("bc")
		s.grow("d", "ad")
		s.up("bc")
		s.Eventually(15*time.Second, "they meet", s.stopped("abcd"))
		s.Consistently(30*time.Second, "nobody gives way", s.stopped("abcd"), s.gaveWay(""))
		s.Now("the report", s.says("b", "The history of a, d has its own", "The history of b, c has its own", "consul operator raft give-way"))
		if allies := s.giveWay("a").Allies; strings.Join(allies, "") != "d" {
			t.Errorf("give-way names %q, want d", allies)
		}
		s.Eventually(lab.Recovery, "d does not fill the log again", s.store("a", "kept", "doomed"))
		s.giveWay("d")
		s.end("abcd", "early kept", "doomed", "ad")
	})
}

func TestCase10MajorityPutBack(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		putBack := s.image("ab")
		s.write("a", "doomed")
		s.down("abc")
		putBack()
		s.up("ab")
		s.write("a", "kept")
		s.up("c")
		s.end("abc", "early kept", "doomed", "c")
	})
}

// TestCase10MajorityForgetsTheOthers starts all servers together. Those that are ahead can get no vote, so they must not block the election.
func TestCase10MajorityForgetsTheOthers(t *testing.T) {
	withSite(t, "abc", func(s *site) {
		putBack := s.image("abc")
		s.grow("de", "abcde")
		s.down("abcde")
		s.up("abcde")
		s.write("a", "doomed")
		s.down("abcde")
		putBack()
		s.up("deabc")
		s.end("abcde", "early", "doomed", "de")
	})
}
