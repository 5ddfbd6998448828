package answers_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// sourceOf returns the key of the server from which an agent gets a datacenter's names.
func sourceOf(s *lab.Sites, key, datacenter string) string {
	st, _ := s.Nodes[key].Views.State(context.Background(), datacenter)
	return strings.Fields(st.From + " ? ?")[1]
}

// TestSubscriberLeavesStaleSource cuts a server off from its peers, but not from its subscribers.
func TestSubscriberLeavesStaleSource(t *testing.T) {
	t.Parallel()
	for _, subscriber := range []string{"1c1", "2s1"} {
		lab.WithSites(t, "1s1 1s2 1s3 1c1 2s1 2c1", nil, func(s *lab.Sites) {
			const names = "web.service.dc1 web.query.dc1 near.query.dc1"
			s.Place("1s1", "web", "10.1.0.1")
			s.Prepare("1s1", "web", query.Service{Service: "web"})
			s.Prepare("1s1", "near", query.Service{Service: "web", Near: query.NearAgent})
			s.Settle()
			s.Expect("at first", "1c1 2s1 2c1", names, "NOERROR 10.1.0.1")
			source, other := sourceOf(s, subscriber, "dc1"), "1s1"
			if source == other {
				other = "1s2"
			}
			s.Sever(source, "1s")
			s.Place(other, "web", "10.1.0.2")
			s.Eventually(5*time.Second, source+" is cut off", s.Answers("1c1 2s1 2c1", names, "NOERROR 10.1.0.2"))
		})
	}
}

// TestServerAliveAtPeer checks that a server which only a follower reaches stays in the answers, until it dies.
func TestServerAliveAtPeer(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		for _, n := range s.Nodes {
			for _, other := range s.Nodes {
				s.Net.CutPort(n.IP, other.IP, 8301)
			}
		}
		time.Sleep(20 * time.Second) // gossip gives up on all members
		leader := s.Leader()
		followers := slices.DeleteFunc(s.Running(true), func(n *lab.Node) bool { return n == leader })
		s.Net.Cut(leader.IP, followers[0].IP)
		s.Consistently(20*time.Second, "cut off from the leader",
			s.Answers(followers[1].Key, "consul.service", "NOERROR 10.0.0.1 10.0.0.2 10.0.0.3"))
		s.Down(followers[0].Key)
		s.Eventually(5*time.Second, "the server is dead", lacks(s, followers[1].Key, "consul.service", followers[0].IP))
	})
}

// TestSubscribersStayWithoutLeader checks that agents do not circle between servers that are all stale.
func TestSubscribersStayWithoutLeader(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 1c1", nil, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Settle()
		s.Expect("at first", "1c1", "web.service", "NOERROR 10.1.0.1")
		before := s.Nodes["1c1"].Mirror.Stats().Sessions
		s.Sever("1s1", "1s")
		s.Sever("1s2", "1s")
		s.Consistently(time.Minute, "no leader", func() error {
			if moves := s.Nodes["1c1"].Mirror.Stats().Sessions - before; moves > 0 {
				return fmt.Errorf("the agent has changed its server %d times", moves)
			}
			return nil
		})
		s.Expect("no leader", "1c1", "web.service", "NOERROR stale 10.1.0.1")
	})
}

// TestServerWithoutDNSToken checks that client agents find the one server that can pass remote names on, and keep their
// names while it is down.
func TestServerWithoutDNSToken(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		if key == "1s2" || key == "1s3" {
			return lab.Denying("", true)
		}
		return lab.Denying(lab.RootToken, true)
	}
	lab.WithSites(t, "1s1 1s2 1s3 1c1 1c2 1c3 1c4 2s1", hcl, func(s *lab.Sites) {
		const clients = "1c1 1c2 1c3 1c4"
		s.Place("2s1", "web", "10.2.0.1")
		// Rule R3 allows five seconds to find that server.
		s.Eventually(5*time.Second, "one server has the token", s.Answers(clients, "web.service.dc2", "NOERROR 10.2.0.1"))
		s.Down("1s1")
		s.Consistently(time.Minute, "the names stay", contains(s, clients, "web.service.dc2", "10.2.0.1"))
		s.Expect("no server has it", clients, "web.service.dc2", "NOERROR stale 10.2.0.1")
		s.Expect("no server has it", clients, "other.service.dc2", "SERVFAIL")
		s.Up("1s1")
		s.Eventually(15*time.Second, "it is back", s.Answers(clients, "web.service.dc2", "NOERROR 10.2.0.1"))
	})
}

// TestTokenCannotBeChecked restarts a secondary's server while the primary, which alone knows the tokens, is down.
func TestTokenCannotBeChecked(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2c1", func(string) string { return lab.Denying(lab.RootToken, false) + noFullCopy }, func(s *lab.Sites) {
		for i, service := range []string{"web", "unasked"} {
			s.Place("2s1", service, fmt.Sprint("10.2.0.", i+1))
			s.Prepare("2s1", service, query.Service{Service: service})
		}
		s.Settle()
		s.Expect("at first", "2s1 2c1", "web.service web.query", "NOERROR 10.2.0.1")
		time.Sleep(saveTime)
		s.Down("1s1", "2s1")
		s.Up("2s1")
		fromMemory := lab.All(
			s.Answers("2s1 2c1", "web.service web.query", "NOERROR stale 10.2.0.1"),
			s.Answers("2c1", "unasked.service unasked.query", "SERVFAIL"),
			s.Answers("2s1", "unasked.service", "NOERROR stale 10.2.0.2"), // with the saved rights
		)
		s.Eventually(15*time.Second, "restarted", fromMemory)
		s.Consistently(time.Minute, "without the primary", fromMemory)
		s.Up("1s1")
		s.Eventually(15*time.Second, "the primary is back",
			s.Answers("2s1 2c1", "unasked.service unasked.query", "NOERROR 10.2.0.2"))
	})
}

// TestRemovalIsPushed checks that client agents drop a datacenter as soon as their server does.
func TestRemovalIsPushed(t *testing.T) {
	withFailover(t, func(s *lab.Sites) {
		s.Must(s.Leave(s.Nodes["2s1"]))
		s.Eventually(time.Second, "dc2 has left",
			s.Answers("1s1 1c1 1c2", failingOver+" db.service.all", "NOERROR 10.3.0.1"),
			s.Answers("1s1 1c1 1c2", "db.service.dc2", "NXDOMAIN"))
		s.Up("2s1")
		lab.Insist(s, "2s1", rpc.CatalogNodes, &rpc.NodesRequest{})
		s.Eventually(5*time.Second, "dc2 has joined again", s.Answers("1s1 1c1 1c2", "db.service.all", "NOERROR 10.2.0.1 10.3.0.1"))
	})
}

// TestRebuiltDatacenter replaces dc2 by an empty cluster, and then says that no restore will come.
func TestRebuiltDatacenter(t *testing.T) {
	withFailover(t, func(s *lab.Sites) {
		s.Down("2s1")
		s.Must(os.RemoveAll(s.Nodes["2s1"].Dir()))
		s.Up("2s1")
		s.Place("2s1", "fresh", "10.2.0.9")
		s.Consistently(time.Minute, "the former instance stays", contains(s, "1s1 1c1", "db.service.dc2", "10.2.0.1"))
		s.Expect("awaiting a restore", "1s1 1c1", "db.service.dc2", "NOERROR stale 10.2.0.1")
		s.Expect("awaiting a restore", "1s1 1c1 1c2", "fresh.service.dc2", "NOERROR 10.2.0.9")
		s.Expect("awaiting a restore", "1s1 1c1", failingOver, "NOERROR 10.3.0.1")
		if out := lab.Insist(s, "1c1", rpc.AcceptDatacenter, &rpc.AcceptDatacenterRequest{Name: "dc2"}); out.NamesKept != "" {
			s.T.Fatal(out.NamesKept)
		}
		s.Eventually(2*time.Second, "accepted",
			s.Answers("1s1 1c1 1c2", "db.service.dc2", "NXDOMAIN"),
			s.Answers("1s1 1c1 1c2", "fresh.service.dc2", "NOERROR 10.2.0.9"))
	})
}

// TestRebuiltWithResolver checks that a resolver, which a rebuilt datacenter copies from the primary, does not replace
// the former instances, and that the first new instance does.
func TestRebuiltWithResolver(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		s.Place("2s1", "db", "10.2.0.1")
		s.Resolver("db", `"Failover": {"*": {"Service": "other"}}`)
		s.AwaitReplication()
		s.Expect("at first", "1s1 1c1", "db.service.dc2", "NOERROR 10.2.0.1")
		s.Down("2s1")
		s.Must(os.RemoveAll(s.Nodes["2s1"].Dir()))
		s.Up("2s1")
		s.Consistently(time.Minute, "the former instance stays", contains(s, "1s1 1c1", "db.service.dc2", "10.2.0.1"))
		s.Expect("awaiting a restore", "1s1 1c1", "db.service.dc2", "NOERROR stale 10.2.0.1")
		s.Place("2s1", "db", "10.2.0.2", "new")
		s.Eventually(2*time.Second, "a new instance", s.Answers("1s1 1c1", "db.service.dc2", "NOERROR 10.2.0.2"))
	})
}

// TestMemoryKeepsRemoteRights checks that a server's memory of a dead datacenter gives no more than that datacenter would.
func TestMemoryKeepsRemoteRights(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", func(string) string { return lab.Denying(lab.RootToken, true) }, func(s *lab.Sites) {
		s.Place("2s1", "db", "10.2.0.1")
		s.Prepare("1s1", "db", query.Service{Service: "db", Failover: query.Failover{NearestN: 1}})
		s.Expect("at first", "1s1", "db.query", "NOERROR 10.2.0.1")
		secrets := map[string]string{}
		for name, token := range map[string]*acl.Token{
			"everywhere": {ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "db"}}},
			"in dc1":     {ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "db", Datacenters: []string{"dc1"}}}},
			"local":      {ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "db"}}, Local: true},
		} {
			in := &rpc.ACLTokenSetRequest{Set: *token}
			in.Token = s.Token
			secrets[name] = lab.Insist(s, "1s1", rpc.ACLTokenSet, in).Token.SecretID
		}
		s.Down("2s1")
		time.Sleep(lossTime)
		for name, want := range map[string]string{"everywhere": "NOERROR stale 10.2.0.1", "in dc1": "SERVFAIL", "local": "SERVFAIL"} {
			s.Token = secrets[name]
			s.Expect(name, "1s1", "execute/db", want)
		}
	})
}

// TestNewServerHasNotJoined checks that an empty server does not deny datacenters before retry_join_wan has reached one.
func TestNewServerHasNotJoined(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2c1", nil, func(s *lab.Sites) {
		const names = "db.service.dc1 db.service.any db.query execute/db"
		s.Place("1s1", "db", "10.1.0.1")
		s.Down("2s1", "2c1")
		s.Must(os.RemoveAll(s.Nodes["2s1"].Dir()), os.RemoveAll(s.Nodes["2c1"].Dir()))
		s.Sever("1", "2")
		s.Up("2s1", "2c1")
		s.Prepare("2s1", "db", query.Service{Service: "db", Failover: query.Failover{NearestN: 1}})
		s.Consistently(10*time.Second, "cut off", s.Answers("2s1 2c1", names, "SERVFAIL"))
		s.Net.HealAll()
		s.Eventually(30*time.Second, "joined",
			s.Answers("2s1 2c1", names, "NOERROR 10.1.0.1"),
			s.Answers("2s1 2c1", "db.service.dc9", "NXDOMAIN"))
	})
}

// TestFarClient checks that an agent far from its servers answers the first query for a name, and that a near one keeps its limit.
func TestFarClient(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 1c2", withoutFullCopy, func(s *lab.Sites) {
		s.Down("1c1")
		s.Distance("1c1", "", 300*time.Millisecond)
		s.Up("1c1")
		for _, service := range []string{"a", "b", "c"} {
			s.Place("1s1", service, "10.1.0.1")
		}
		s.Prepare("1s1", "a", query.Service{Service: "a"})
		s.Settle()
		s.Expect("far away", "1c1", "a.service b.service node-a.node a.query", "NOERROR 10.1.0.1")
		s.Sever("1s1", "")
		if took := s.Expect("cut off", "1c2", "c.service", "SERVFAIL"); took > 100*time.Millisecond {
			t.Errorf("a near agent waited %v", took)
		}
		_, _, err := s.Nodes["1c1"].Views.Service(s.T.Context(), "", "c")
		if err == nil || !strings.Contains(err.Error(), "service c of datacenter dc1") {
			t.Errorf("the error does not say what is missing: %v", err)
		}
	})
}

// TestReturnWithoutReport restarts an agent that gossips but cannot reach a server. Only its instance without a check returns.
func TestReturnWithoutReport(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
		server, client := s.Nodes["1s1"], s.Nodes["1c1"]
		for name, ttl := range map[string]time.Duration{"dead": 5 * time.Second, "live": time.Hour, "plain": 0} {
			service := &definition.Service{Name: name}
			if ttl > 0 {
				service.Checks = []definition.Check{{TTL: ttl, Status: catalog.Passing}}
			}
			s.Must(client.Local.RegisterService(s.T.Context(), service, agent.RegisterOptions{}))
		}
		answered := "NOERROR " + client.IP
		s.Expect("at first", "1s1", "dead.service live.service plain.service", answered)
		s.Down("1c1")
		time.Sleep(10 * time.Second) // the node fails, and the shorter TTL ends
		s.Net.CutPort(client.IP, server.IP, 8300)
		s.Up("1c1")
		s.Consistently(10*time.Second, "cut off", s.Answers("1s1", "dead.service live.service", "NXDOMAIN"))
		s.Expect("cut off", "1s1", "plain.service", answered)
		s.Net.HealPort(client.IP, server.IP, 8300)
		const longestBackoff = 20 * time.Second // of the synchronisation
		s.Eventually(longestBackoff, "connected", s.Answers("1s1", "live.service plain.service", answered))
		s.Settle()
		s.Expect("connected", "1s1", "dead.service", "NXDOMAIN")
	})
}

// TestReplacedServersLackToken checks that an agent keeps remote names, as it keeps local ones, while an empty cluster
// that has replaced its servers does not know its token. It also checks that a deleted token ends them.
func TestReplacedServersLackToken(t *testing.T) {
	t.Parallel()
	const secrets = "33333333-3333-4333-8333-333333333333 44444444-4444-4444-8444-444444444444"
	hcl := func(key string) string {
		if key[1] == 'c' {
			return lab.Denying(strings.Fields(secrets)[key[2]-'1'], true)
		}
		return lab.Denying(lab.RootToken, true)
	}
	lab.WithSites(t, "1s1 1c1 1c2 2s1", hcl, func(s *lab.Sites) {
		server, root := s.Nodes["1s1"], rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}
		for secret := range strings.FieldsSeq(secrets) {
			token := acl.Token{AccessorID: "a" + secret[1:], SecretID: secret, Policies: []acl.Link{{Name: "global-management"}}}
			_, err := rpc.Call(s.T.Context(), server.Caller, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: token})
			harness.Must(s.T, err)
		}
		s.Place("2s1", "web", "10.2.0.1")
		s.Eventually(time.Minute, "at first", s.Answers("1c1 1c2", "web.service.dc2", "NOERROR 10.2.0.1"))

		deleted := &rpc.ACLDeleteRequest{ACLWrite: root, ID: "a" + strings.Fields(secrets)[1][1:]}
		_, err := rpc.Call(s.T.Context(), server.Caller, rpc.ACLTokenDelete, deleted)
		harness.Must(s.T, err)
		s.Eventually(5*time.Second, "the token is deleted", s.Answers("1c2", "web.service.dc2", "SERVFAIL"))

		s.Down("1s1")
		harness.Must(s.T, os.RemoveAll(server.Dir()))
		s.Up("1s1")
		s.Consistently(2*time.Minute, "the name stays", contains(s, "1c1", "web.service.dc2", "10.2.0.1"))
		s.Expect("the servers are replaced", "1s1", "web.service.dc2", "NOERROR 10.2.0.1")
		s.Expect("the servers are replaced", "1c1", "web.service.dc2", "NOERROR stale 10.2.0.1")
	})
}

// TestNextServerKnowsToken checks that no answer waits for the far primary when an agent has moved its calls to another
// server, which has not seen its token yet.
func TestNextServerKnowsToken(t *testing.T) {
	t.Parallel()
	const secret = "33333333-3333-4333-8333-333333333333"
	hcl := func(key string) string {
		if key == "2c1" {
			return lab.Denying(secret, false)
		}
		return lab.Denying(lab.RootToken, false)
	}
	lab.WithSites(t, "1s1 2s1 2s2 2s3 2c1", hcl, func(s *lab.Sites) {
		token := acl.Token{SecretID: secret, Policies: []acl.Link{{Name: "global-management"}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: token})
		s.Place("2s1", "web", "10.2.0.1")
		s.Prepare("2s1", "near", query.Service{Service: "web", Near: "_agent"})
		s.Eventually(time.Minute, "the token works", s.Answers("2c1", "near.query", "NOERROR 10.2.0.1"))
		s.Distance("1", "2", 150*time.Millisecond)
		for range harness.Size(20, 90) { // agents move every two to three minutes
			time.Sleep(20 * time.Second) // the pace of a rare client
			s.Expect("the primary is far", "2c1", "near.query", "NOERROR 10.2.0.1")
		}
	})
}
