package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/acl"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/cpu"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// longList is a number of rows from which a read takes a turn.
const longList = 300

// busySites is a federation whose first datacenter has long lists.
type busySites struct {
	*lab.Sites
	background *sync.WaitGroup
}

func withLongLists(t *testing.T, keys, hcl string, test func(s busySites)) {
	t.Parallel()
	settings := func(string) string {
		return lab.Denying(lab.RootToken, true) + "\nports { http_steered = 8510 }\n" + hcl
	}
	lab.WithSites(t, keys, settings, func(sites *lab.Sites) {
		s := busySites{sites, new(sync.WaitGroup)}
		s.T.Cleanup(s.background.Wait)
		var ops []string
		for i := range longList {
			ops = append(ops,
				fmt.Sprintf(`{"Node": {"Verb": "set", "Node": {"Node": "n%d", "Address": "10.9.%d.%d"}}}`, i, i/200, 1+i%200),
				fmt.Sprintf(`{"Service": {"Verb": "set", "Node": "n%d", "Service": {"Service": "big", "Port": 80}}}`, i),
				fmt.Sprintf(`{"Service": {"Verb": "set", "Node": "n%d", "Service": {"Service": "s%[1]d", "Port": 80}}}`, i),
				fmt.Sprintf(`{"Check": {"Verb": "set", "Check": {"Node": "n%d", "CheckID": "c", "Name": "c", "Status": "passing"}}}`, i),
				fmt.Sprintf(`{"KV": {"Verb": "set", "Key": "tree/%d", "Value": %q}}`, i, strings.Repeat("AAAA", 500)))
			if len(ops) == 50 {
				s.must("1s1", "PUT /v1/txn ["+strings.Join(ops, ",")+"]")
				ops = nil
			}
		}
		s.Settle()
		test(s)
	})
}

// must sends a request that has to succeed, and returns the body.
func (s busySites) must(key, request string) string {
	s.T.Helper()
	status, body := s.Nodes[key].Send(lab.RootToken, request)
	if status != http.StatusOK {
		s.T.Fatalf("%.80s at %s = %d %.200s, want 200", request, key, status, body)
	}
	return body
}

// begin sends a request in the background, and returns when it has got as far as it can.
func (s busySites) begin(key, token, request string) <-chan lab.Reply {
	reply := make(chan lab.Reply, 1)
	s.background.Go(func() { reply <- s.Nodes[key].Do(request, http.Header{"X-Consul-Token": {token}}) })
	time.Sleep(200 * time.Millisecond)
	return reply
}

func (s busySites) wantList(what string, pending <-chan lab.Reply) {
	s.T.Helper()
	if got := <-pending; got.Status != http.StatusOK || len(got.Body) < 5*longList {
		s.T.Errorf("%s = %d %.200s, want a long list", what, got.Status, got.Body)
	}
}

func (s busySites) waiting(n *lab.Node, want int) lab.Look {
	return func() error {
		got := n.CPU.Waiting(cpu.Read)
		return lab.Unless(got == want, "%d reads wait for a turn at %s, want %d", got, n.Key, want)
	}
}

// leaderAndFollower returns two of dc1's three servers.
func (s busySites) leaderAndFollower() (leader, follower *lab.Node) {
	for _, key := range []string{"1s1", "1s2", "1s3"} {
		if n := s.Nodes[key]; n.Store.IsLeader() {
			leader = n
		} else {
			follower = n
		}
	}
	return leader, follower
}

// TestLongReadsTakeTurns checks that each kind of long read waits for a turn, at a server and at a client agent that only relays it.
func TestLongReadsTakeTurns(t *testing.T) {
	withLongLists(t, "1s1 1c1", "ui_config { enabled = true }", func(s busySites) {
		for _, key := range []string{"1s1", "1c1"} {
			for _, request := range []string{
				"GET /v1/health/state/any", "GET /v1/health/service/big", "GET /v1/catalog/service/big", "GET /v1/kv/tree?recurse",
				"GET /v1/internal/ui/nodes", "GET /v1/internal/ui/services", "GET /ui/dc1/services",
				`PUT /v1/txn [{"KV": {"Verb": "get-tree", "Key": "tree"}}]`,
			} {
				release := s.Nodes[key].HoldTurn(s.T.Context())
				reply := s.begin(key, lab.RootToken, request)
				s.Now(request, s.waiting(s.Nodes[key], 1))
				release()
				s.wantList(request+" at "+key, reply)
			}
		}
		// These replies are short, but their scans are long.
		for _, request := range []string{
			"GET /v1/catalog/services?filter=ServicePort==1", "GET /v1/catalog/nodes?node-meta=a:b", "GET /v1/kv/?keys&separator=/",
			"GET /v1/health/node/n1?filter=" + strings.Repeat("Node==a+or+", 30) + "Node==b",
			"GET /v1/health/state/passing?filter=Node==none", "GET /v1/health/service/big?tag=none", "GET /v1/internal/ui/catalog-overview",
		} {
			release := s.Nodes["1s1"].HoldTurn(s.T.Context())
			reply := s.begin("1c1", lab.RootToken, request)
			s.Now(request, s.waiting(s.Nodes["1s1"], 1))
			release()
			if got := <-reply; got.Status != http.StatusOK {
				t.Errorf("%s = %d %.200s, want 200", request, got.Status, got.Body)
			}
		}
	})
}

// TestNothingWaitsBehindLists keeps the turn for lists at every agent, and checks all that must work meanwhile (G17).
func TestNothingWaitsBehindLists(t *testing.T) {
	const all = "1s1 1s2 1s3 1c1 1c2 2s1 2c1"
	withLongLists(t, all, "", func(s busySites) {
		leader, _ := s.leaderAndFollower()
		var releases []func()
		for key := range strings.FieldsSeq(all) {
			releases = append(releases, s.Nodes[key].HoldTurn(s.T.Context()))
		}
		lists := map[string]<-chan lab.Reply{}
		for _, key := range []string{leader.Key, "1c1", "2c1"} {
			lists[key] = s.begin(key, lab.RootToken, "GET /v1/health/state/any?dc=dc1")
		}

		s.must("1c2", `PUT /v1/agent/service/register {"Name": "job", "Address": "10.8.0.1", "Check": {"TTL": "1h"}}`)
		s.must("1c2", fmt.Sprintf(`PUT /v1/agent/check/update/service:job {"Status": "passing", "Output": %q}`, strings.Repeat("x", cpu.Long/2)))
		s.Eventually(2*time.Second, "a check has passed", s.Answers("1s1 1c1 2c1", "job.service.dc1", "NOERROR 10.8.0.1"))
		s.Prepare("1c1", "all", query.Service{Service: "big"})
		for _, key := range []string{"1s1", "1c1"} {
			for name, qtype := range map[string]uint16{"all.query.consul": dns.TypeA, "big.service.consul": dns.TypeA, "_services._dns-sd._udp.consul": dns.TypePTR} {
				if got := s.Nodes[key].Dig(name, qtype); len(got.Answer) == 0 || lab.IsStale(got) {
					t.Errorf("%s answers %s with %v, want current records", key, name, got)
				}
			}
			for _, path := range []string{"health/service/big", "catalog/services", "health/state/any"} {
				got := s.Nodes[key].DoAt("http://127.0.0.1:8510", "GET /v1/"+path, http.Header{"X-Consul-Token": {lab.RootToken}, "Accept-Encoding": {"gzip"}})
				if got.Status != http.StatusOK {
					t.Errorf("%s on the steered port of %s = %d %.200s, want 200", path, key, got.Status, got.Body)
				}
			}
			var session struct{ ID string }
			harness.Must(s.T, json.Unmarshal([]byte(s.must(key, `PUT /v1/session/create {"TTL": "1m"}`)), &session))
			for _, request := range []string{
				"PUT /v1/session/renew/" + session.ID, "PUT /v1/kv/small 1", "GET /v1/kv/small", "GET /v1/kv/small?recurse", "GET /v1/health/service/s1",
				"GET /v1/query/all/execute", "GET /v1/health/service/big?steered", "GET /v1/agent/metrics",
			} {
				s.must(key, request)
			}
		}
		var last *acl.Token
		for i := range 60 { // enough for a long list of policies and tokens
			last = s.TokenWith("1s1", acl.Policy{Name: fmt.Sprint("p", i), Description: strings.Repeat("x", 250), Rules: strings.Repeat(lab.ReadWeb+"\n", 20)})
		}
		s.Eventually(10*time.Second, "the tokens replicate", s.HasToken("2s1", last, true))
		if status, body := s.Nodes["2c1"].Send(last.SecretID, "GET /v1/health/service/web"); status != http.StatusOK {
			t.Errorf("a read with a new token = %d %s, want 200", status, body)
		}
		s.Down("1c2")
		s.Eventually(15*time.Second, "the leader has marked a dead machine", s.Answers("1c1 2c1", "job.service.dc1", "NXDOMAIN"))
		s.Now("the lists", s.waiting(leader, len(lists)))
		if got := s.must(leader.Key, "GET "+situation.Path); !strings.Contains(got, `"requests-wait"`) {
			t.Errorf("the status of the busy leader is %s, want the finding requests-wait", got)
		}
		if got := s.must("1c1", "GET "+situation.Path); strings.Contains(got, `"requests-wait"`) {
			t.Errorf("the status of an agent at which nothing has waited is %s, want no finding requests-wait", got)
		}

		for _, release := range releases {
			release()
		}
		for key, reply := range lists {
			s.wantList("the list at "+key, reply)
		}
	})
}

// TestWaitRestartsNoCall lets reads wait at the leader for longer than all their time limits, on every way that leads there.
func TestWaitRestartsNoCall(t *testing.T) {
	withLongLists(t, "1s1 1s2 1s3 1c1 2s1 2c1", "", func(s busySites) {
		const wait = 30 * time.Second
		leader, follower := s.leaderAndFollower()
		s.Net.CutPort(s.Nodes["1c1"].IP, leader.IP, 8300) // the client agent must go through a follower
		s.Eventually(time.Minute, "1c1 has found a follower", func() error {
			_, err := rpc.Call(s.T.Context(), s.Nodes["1c1"].Caller, rpc.StatusLeader, new(rpc.StatusRequest))
			return err
		})
		release := leader.HoldTurn(s.T.Context())
		lists := map[string]<-chan lab.Reply{}
		for _, key := range []string{leader.Key, follower.Key, "1c1", "2s1", "2c1"} {
			lists[key] = s.begin(key, lab.RootToken, "GET /v1/kv/tree?recurse&dc=dc1")
		}
		s.Consistently(wait, "the reads wait", s.waiting(leader, len(lists)))
		release()
		for key, reply := range lists {
			s.wantList("the list at "+key, reply)
		}
		if got := leader.CPU.Delay(); got.Count != len(lists) || got.Longest < wait {
			t.Errorf("the leader has seen the waits %+v, want one of %v for each of %d reads", got, wait, len(lists))
		}
	})
}

// TestWaitingReadOutlivesItsServer checks that a read that has waited for long still finds the next leader.
func TestWaitingReadOutlivesItsServer(t *testing.T) {
	withLongLists(t, "1s1 1s2 1s3 1c1", "", func(s busySites) {
		leader, follower := s.leaderAndFollower()
		defer leader.HoldTurn(s.T.Context())()
		lists := map[string]<-chan lab.Reply{}
		for _, key := range []string{follower.Key, "1c1"} {
			lists[key] = s.begin(key, lab.RootToken, "GET /v1/kv/tree?recurse")
		}
		s.Consistently(20*time.Second, "the reads wait", s.waiting(leader, len(lists)))
		s.Net.Host(leader.IP).Freeze()
		defer s.Net.Host(leader.IP).Thaw()
		began := time.Now()
		for key, reply := range lists {
			s.wantList("the list at "+key, reply)
		}
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("the reads were answered %v after the leader froze, want at most rpc_hold_timeout", took)
		}
	})
}

// TestCachedReadWaitsForABusyServer checks that a wait for a turn is not taken for an outage, in which the last reply is repeated.
func TestCachedReadWaitsForABusyServer(t *testing.T) {
	withLongLists(t, "1s1 1c1", "", func(s busySites) {
		const request = "GET /v1/catalog/service/big?cached"
		s.must("1c1", request)
		release := s.Nodes["1s1"].HoldTurn(s.T.Context())
		reply := s.begin("1c1", lab.RootToken, request)
		s.Consistently(10*time.Second, "the read waits", s.waiting(s.Nodes["1s1"], 1))
		release()
		if got := <-reply; got.Status != http.StatusOK || got.Header.Get("X-Consul-Knownleader") != "true" {
			t.Errorf("%s = %d with the headers %v, want a current reply", request, got.Status, got.Header)
		}
	})
}

func TestWaitEndsAtTheClientTimeout(t *testing.T) {
	withLongLists(t, "1s1 1c1", `limits { rpc_client_timeout = "20s" }`, func(s busySites) {
		defer s.Nodes["1s1"].HoldTurn(s.T.Context())()
		began := time.Now()
		_, body := s.Nodes["1c1"].Send(lab.RootToken, "GET /v1/kv/tree?recurse")
		if took := time.Since(began); !strings.Contains(body, "20s (limits.rpc_client_timeout)") || took.Round(time.Second) != 20*time.Second {
			t.Errorf("the read ended after %v with %q, want the timeout of 20s", took, body)
		}
		s.Eventually(time.Second, "the call has ended", s.waiting(s.Nodes["1s1"], 0))
	})
}

func TestTokenIsDeletedWhileItsReadWaits(t *testing.T) {
	withLongLists(t, "1s1", "", func(s busySites) {
		token := s.TokenWith("1s1", acl.Policy{Name: "keys", Rules: `key_prefix "" { policy = "read" }`})
		release := s.Nodes["1s1"].HoldTurn(s.T.Context())
		reply := s.begin("1s1", token.SecretID, "GET /v1/kv/tree?recurse")
		s.Revoke("1s1", token)
		s.must("1s1", "PUT /v1/kv/tree/secret written-after-the-deletion")
		release()
		if got := <-reply; got.Status != http.StatusForbidden {
			t.Errorf("the read = %d %.200s, want 403", got.Status, got.Body)
		}
	})
}

// request opens a connection to an agent, and sends a request without reading the reply.
func (s busySites) request(key, path string) io.Closer {
	conn := s.Nodes[key].Dial("127.0.0.1:8500")
	_, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Consul-Token: %s\r\n\r\n", path, lab.RootToken)
	harness.Must(s.T, err)
	return conn
}

// wantListsAtOnce checks that no fake time passes while each agent answers a long list, beyond that of the network.
func (s busySites) wantListsAtOnce(keys, path string) {
	s.T.Helper()
	for key := range strings.FieldsSeq(keys) {
		reply := s.begin(key, lab.RootToken, "GET "+path)
		if len(reply) == 0 {
			s.T.Fatalf("%s at %s waits, want an answer at once", path, key)
		}
		s.wantList(path+" at "+key, reply)
	}
}

// TestStalledClientsHoldNoTurn has clients that stop reading a reply that is larger than the network's buffers.
func TestStalledClientsHoldNoTurn(t *testing.T) {
	withLongLists(t, "1s1 1c1 1c2", "", func(s busySites) {
		const path = "/v1/kv/tree?recurse"
		for _, key := range []string{"1s1", "1s1", "1c1", "1c1"} {
			s.request(key, path)
		}
		time.Sleep(time.Second)
		s.wantListsAtOnce("1s1 1c1", path)

		release := s.Nodes["1s1"].HoldTurn(s.T.Context())
		for range 5 {
			s.request("1c2", path)
		}
		s.Eventually(time.Second, "the reads of 1c2 have arrived", s.waiting(s.Nodes["1s1"], 5))
		s.Net.Host(s.Nodes["1c2"].IP).Freeze() // an agent that stops reading
		defer s.Net.Host(s.Nodes["1c2"].IP).Thaw()
		release()
		s.wantListsAtOnce("1s1 1c1", path)
	})
}

// TestCanceledReadsLeaveTheQueue also cancels the request that would encode a response for others.
func TestCanceledReadsLeaveTheQueue(t *testing.T) {
	withLongLists(t, "1s1 1c1", "", func(s busySites) {
		server := s.Nodes["1s1"]
		s.must("1s1", "PUT /v1/kv/large "+strings.Repeat("x", 2*cpu.Long))
		release := server.HoldTurn(s.T.Context())
		conns := []io.Closer{s.request("1s1", "/v1/kv/large"), s.request("1s1", "/v1/health/state/any"), s.request("1c1", "/v1/health/state/any")}
		s.Eventually(time.Second, "the reads have arrived", s.waiting(server, 3))
		patient := s.begin("1s1", lab.RootToken, "GET /v1/kv/large")
		for _, conn := range conns {
			harness.Must(s.T, conn.Close())
		}
		s.Eventually(time.Second, "the clients have gone", s.waiting(server, 1))
		release()
		s.wantList("the read that stayed", patient)
	})
}

// TestHungDiskHoldsNoTurn lets long writes, and reads that need the leader, wait for a server's disk.
func TestHungDiskHoldsNoTurn(t *testing.T) {
	withLongLists(t, "1s1 1c1", "", func(s busySites) {
		server := s.Nodes["1s1"]
		var hangs atomic.Bool
		hung, repair := context.WithCancel(s.T.Context())
		defer repair()
		server.DiskFaults = func(string) error {
			if hangs.Load() {
				<-hung.Done()
			}
			return nil
		}
		s.Must(s.Stop(server), s.Start(server))
		s.Settle()
		s.Expect("before", "1s1 1c1", "s1.service", "NOERROR 10.9.0.2")
		hangs.Store(true)
		write := fmt.Sprintf(`PUT /v1/txn [{"KV": {"Verb": "set", "Key": "k", "Value": %q}}]`, strings.Repeat("AAAA", cpu.Long/4))
		var writes []<-chan lab.Reply
		for _, key := range []string{"1s1", "1c1"} {
			writes = append(writes, s.begin(key, lab.RootToken, write))
			s.begin(key, lab.RootToken, "GET /v1/kv/tree?recurse&consistent")
		}
		synctest.Wait()
		if len(writes[0])+len(writes[1]) > 0 {
			t.Fatal("a write has ended although the disk hangs")
		}
		s.wantListsAtOnce("1s1 1c1", "/v1/kv/tree?recurse&stale")
		s.wantListsAtOnce("1s1 1c1", "/v1/health/service/big?steered")
		s.Expect("with a hung disk", "1s1 1c1", "s1.service", "NOERROR 10.9.0.2")
	})
}
