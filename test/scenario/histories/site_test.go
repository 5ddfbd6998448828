package histories_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest/observer"

	"consul.internal/internal/snapfile"
	"consul.internal/model/lineage"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// site is one datacenter. A lower-case letter is the key of a server, and the upper-case letter is that of its copy. A string of
// letters lists servers.
type site struct {
	*lab.Cluster
	logs []*observer.ObservedLogs // of every start
}

// withSite starts the servers together, and stores the key "early".
func withSite(t *testing.T, servers string, test func(s *site)) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := &site{Cluster: lab.NewCluster(t)}
		for _, key := range keys(servers) {
			s.add(key, len(servers))
		}
		s.up(servers)
		s.awaitVoters(servers)
		s.write("a", "early")
		test(s)
	})
}

func keys(servers string) []string { return strings.Split(servers, "") }

func (s *site) add(key string, expect int) *lab.Node {
	flags := []string{"-retry-interval=1s", `-hcl=raft_trailing_logs = 2, autopilot { server_stabilization_time = "1s" }`}
	name := strings.ToLower(key)
	return s.Add(lab.Spec{Key: key, Name: name, ID: int(name[0]), Server: true, Expect: expect, Join: keys("abcde"), Flags: flags})
}

// grow adds new servers, and waits until the given ones vote.
func (s *site) grow(added, voters string) {
	s.T.Helper()
	for _, key := range keys(added) {
		s.add(key, 0)
	}
	s.up(added)
	s.awaitVoters(voters)
}

func (s *site) up(servers string) {
	s.T.Helper()
	for _, key := range keys(servers) {
		s.Up(key)
		s.logs = append(s.logs, s.Nodes[key].Logs)
	}
}

// down cuts the power of servers, after they have saved their members and their commit index.
func (s *site) down(servers string) {
	s.T.Helper()
	time.Sleep(6 * time.Second)
	s.Down(keys(servers)...)
}

// pass lets fake time pass.
func (s *site) pass(d time.Duration) { time.Sleep(d) }

// cut separates two groups of machines until the result is called.
func (s *site) cut(one, other string) (mend func()) {
	each := func(do func(a, b string)) {
		for _, a := range keys(one) {
			for _, b := range keys(other) {
				do(s.Nodes[a].IP, s.Nodes[b].IP)
			}
		}
	}
	each(s.Net.Cut)
	return func() { each(s.Net.Heal) }
}

// join lets two pools meet without waiting for gossip's next attempt to reconnect.
func (s *site) join(from, to string) {
	s.T.Helper()
	s.must(from, "PUT /v1/agent/join/"+s.Nodes[to].IP)
}

// image copies the disks of idle servers. The result puts the copies back while the servers are down.
func (s *site) image(servers string) (putBack func()) {
	time.Sleep(6 * time.Second)
	images := s.T.TempDir()
	for _, key := range keys(servers) {
		s.copyDisk(key, filepath.Join(images, key))
	}
	return func() {
		for _, key := range keys(servers) {
			s.Must(os.RemoveAll(s.Nodes[key].Dir()), lab.CopyDisk(filepath.Join(images, key), s.Nodes[key].Dir()))
		}
	}
}

// clone copies the disks of idle servers to new machines.
func (s *site) clone(servers string) {
	time.Sleep(6 * time.Second)
	for _, key := range keys(servers) {
		s.copyDisk(key, s.add(strings.ToUpper(key), 0).Dir())
	}
}

func (s *site) copyDisk(key, to string) {
	synctest.Wait()
	s.Must(lab.CopyDisk(s.Nodes[key].Dir(), to))
}

// recover does what "consul operator raft recover" does on each of some stopped servers, with all of them in the list.
func (s *site) recover(servers string) {
	s.T.Helper()
	s.recoverOn(servers, servers)
}

// recoverOn is like recover with another list of servers to keep.
func (s *site) recoverOn(servers, keep string) {
	s.T.Helper()
	var peers []store.Peer
	for _, key := range keys(keep) {
		peers = append(peers, store.Peer{ID: s.Nodes[key].ID, Address: s.Nodes[key].IP + ":8300"})
	}
	for _, key := range keys(servers) {
		r := harness.Good(store.OpenRecovery(s.Nodes[key].Dir()))(s.T)
		s.Must(r.Write(peers), r.Close())
	}
}

func (s *site) raftFile(key, name string) string {
	return filepath.Join(s.Nodes[key].Dir(), "raft", name)
}

func (s *site) request(at, line string) (string, error) {
	status, body := s.Nodes[at].Send("", line)
	return body, lab.Unless(status == http.StatusOK, "%s at %s: %d %s", line, at, status, body)
}

func (s *site) must(at, line string) string {
	s.T.Helper()
	body, err := s.request(at, line)
	s.Must(err)
	return body
}

// write stores a key through a server, and waits for that within the time of G11.
func (s *site) write(at, key string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, "a write at "+at, s.takesWrite(at, key))
}

func (s *site) takesWrite(at, key string) lab.Look {
	return func() error {
		_, err := s.request(at, "PUT /v1/kv/"+key+" value of "+key)
		return err
	}
}

// keepsWriting demands that a server's first attempt succeeds once a second, for half a minute.
func (s *site) keepsWriting(at string) {
	s.T.Helper()
	for range 30 {
		s.Must(s.takesWrite(at, "steady")())
		time.Sleep(time.Second)
	}
}

func (s *site) giveWay(at string) (out lineage.Handover) {
	s.T.Helper()
	s.Must(json.Unmarshal([]byte(s.must(at, "PUT /v1/operator/raft/give-way")), &out))
	return out
}

// each returns a Look that holds if look does for all servers.
func (s *site) each(servers string, look func(n *lab.Node) error) lab.Look {
	var all []lab.Look
	for _, key := range keys(servers) {
		all = append(all, func() error { return look(s.Nodes[key]) })
	}
	return lab.All(all...)
}

// store holds if the servers' own states have the first keys and lack the others. Spaces separate the keys.
func (s *site) store(servers, kept, lost string) lab.Look {
	return s.each(servers, func(n *lab.Node) error {
		for key := range strings.FieldsSeq(kept + " " + lost) {
			want := slices.Contains(strings.Fields(kept), key)
			if _, entry := n.Store.State().Keys().Get(nil, key); (entry != nil) != want {
				return fmt.Errorf("%s has the key %s: %t, want %t", n.Key, key, !want, want)
			}
		}
		return nil
	})
}

// stopped holds if the servers act as without a leader, and mark their answers as stale.
func (s *site) stopped(servers string) lab.Look {
	return s.each(servers, func(n *lab.Node) error {
		answer := n.Ask(n.Name + ".node")
		return lab.Unless(n.Store.LeaderID() == "" && strings.HasPrefix(answer, "NOERROR stale 10."),
			"%s has the leader %q and answers %q, want no leader and a stale address", n.Key, n.Store.LeaderID(), answer)
	})
}

// says holds if "consul status" at a server has all texts.
func (s *site) says(at string, texts ...string) lab.Look {
	return func() error {
		body, err := s.request(at, "GET /v1/agent/status")
		for _, text := range texts {
			if err == nil && !strings.Contains(body, text) {
				err = fmt.Errorf("the status at %s lacks %q: %s", at, text, body)
			}
		}
		return err
	}
}

// omits holds if "consul status" at a server lacks a text.
func (s *site) omits(at, text string) lab.Look {
	return func() error {
		body, err := s.request(at, "GET /v1/agent/status")
		if err != nil {
			return err
		}
		return lab.Unless(!strings.Contains(body, text), "the status at %s has %q: %s", at, text, body)
	}
}

func (s *site) awaitVoters(servers string) {
	s.T.Helper()
	var want []string
	for _, key := range keys(servers) {
		want = append(want, s.Nodes[key].Name+" voter")
	}
	s.Eventually(time.Minute, "the voters", s.each(servers, func(n *lab.Node) error {
		got := s.PeersWith(n, "")
		return lab.Unless(slices.Equal(got, want) && n.Store.LeaderID() != "", "%s has the servers %q, want %q and a leader", n.Key, got, want)
	}))
}

func (s *site) makeLead(server string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, server+" leads", func() error {
		if s.Leader() == s.Nodes[server] {
			return nil
		}
		_, err := s.request(server, "POST /v1/operator/raft/transfer-leader?id="+s.Nodes[server].ID)
		return fmt.Errorf("it does not lead yet: %v", err)
	})
}

// saved returns the states that a server has saved before it gave way.
func (s *site) saved(key string) (states [][]byte) {
	for _, path := range harness.Good(filepath.Glob(filepath.Join(s.Nodes[key].Dir(), "dropped-history-*.snap")))(s.T) {
		archive := harness.Good(os.ReadFile(path))(s.T)
		harness.Good(snapfile.Stream(bytes.NewReader(archive), func(r io.Reader) error {
			state, err := io.ReadAll(r)
			states = append(states, state)
			return err
		}))(s.T)
	}
	return states
}

// gaveWay holds if exactly these machines have saved a history.
func (s *site) gaveWay(servers string) lab.Look {
	return func() error {
		got := ""
		for _, key := range slices.Sorted(slices.Values(s.Order)) {
			got += strings.Repeat(key, len(s.saved(key)))
		}
		return lab.Unless(got == servers, "%q have given way, want %q", got, servers)
	}
}

// end checks that the servers become one cluster with the kept keys, and that each of droppers has saved the lost keys.
func (s *site) end(servers, kept, lost, droppers string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, "one history", s.store(servers, kept, lost))
	s.awaitVoters(servers)
	for _, key := range keys(servers) {
		s.write(key, "last")
	}
	s.Eventually(lab.Recovery, "no report of a rival", func() error {
		reports := s.Nodes[servers[:1]].Store.Forks().Reports(s.T.Context())
		return lab.Unless(len(reports.Conditions()) == len(droppers), "the servers report %v", reports.Conditions())
	})
	s.Consistently(5*time.Second, "the end", s.store(servers, kept, lost))
	s.Now("the saved histories", s.gaveWay(droppers))
	for _, server := range keys(droppers) {
		s.makeLead(server) // its dropped history may have had higher terms
		s.must(server, "GET /v1/kv/last?consistent")
		for key := range strings.FieldsSeq(lost) {
			if states := s.saved(server); len(states) > 0 && !bytes.Contains(states[0], []byte("value of "+key)) {
				s.T.Errorf("the history that %s has saved lacks the key %s", server, key)
			}
		}
	}
}

// wantStill checks that no server has ever refused another, stopped or given way.
func (s *site) wantStill() {
	s.T.Helper()
	for _, log := range s.logs {
		for _, text := range []string{"different history", "another history", "drops committed"} {
			if found := log.FilterMessageSnippet(text).All(); len(found) > 0 {
				s.T.Errorf("%s has logged %q at %v, want no alarm", found[0].LoggerName, found[0].Message, found[0].Time.Sub(s.Began))
			}
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
