package federation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/condition"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// overview returns the state of the federation at an agent, and a summary such as "dc1 ok local, dc2 lost none". It fails
// the test unless the answer comes within the given fake time.
func overview(s *lab.Sites, key string, within time.Duration) (*condition.Overview, string) {
	s.T.Helper()
	began := time.Now()
	in := &rpc.FederationOverviewRequest{Target: rpc.Target{Token: s.Token}}
	out, err := rpc.Call(s.T.Context(), s.Nodes[key].Caller, rpc.FederationOverview, in)
	if took := time.Since(began); err != nil || took > within {
		s.T.Fatalf("the overview at %s took %v: %v", key, took, err)
	}
	var lines []string
	for _, dc := range out.Datacenters {
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(dc.Datacenter, dc.State, dc.Path, dc.ViaServer, dc.ViaDatacenter)))
	}
	return out, strings.Join(lines, ", ")
}

func TestFederationOverview(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1 3s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		want := func(when, key, summary string) *condition.Overview {
			s.T.Helper()
			out, got := overview(s, key, 500*time.Millisecond)
			if got != summary || out.Primary != "dc1" {
				s.T.Fatalf("%s: %s has %q, want %q: %+v", when, key, got, summary, out)
			}
			return out
		}
		s.Distance("1", "2", 40*time.Millisecond)
		s.Distance("2", "3", 20*time.Millisecond)
		s.AwaitReplication()
		out := want("healthy", "1c1", "dc1 ok local, dc2 ok direct, dc3 ok direct")
		dc2 := out.Datacenters[1]
		if *dc2.RTT != 40*time.Millisecond || *dc2.NamesAge > 2*time.Second || dc2.Primary != "dc1" || dc2.Replication.Lag != 0 ||
			out.Datacenters[0].Replication != nil || len(out.Problems)+len(out.Notes) > 0 {
			s.T.Errorf("healthy: %+v", out)
		}

		s.Sever("1", "3")
		time.Sleep(2 * time.Minute) // gossip gives up on the direct path
		out = want("hub and spoke", "1c1", "dc1 ok local, dc2 ok direct, dc3 ok relayed 2s1 dc2")
		if dc3 := out.Datacenters[2]; *dc3.RTT != 60*time.Millisecond || dc3.Replication == nil {
			s.T.Errorf("hub and spoke: %+v", dc3)
		}

		s.Sever("2", "3")
		time.Sleep(time.Minute) // the age and the lag that the overview must show
		out = want("cut off", "1c1", "dc1 ok local, dc2 ok direct, dc3 lost none")
		if dc3 := out.Datacenters[2]; dc3.RTT != nil || *dc3.NamesAge < 59*time.Second || dc3.Replication != nil {
			s.T.Errorf("cut off: %+v", dc3)
		}
		out = want("cut off", "3s1", "dc3 ok local, dc1 lost none, dc2 lost none")
		if r := out.Datacenters[0].Replication; r.Lag < time.Minute || len(out.Problems) != 1 ||
			!strings.HasPrefix(out.Problems[0].String(), "dc3: replication of config entries from dc1 fails") {
			s.T.Errorf("cut off: %+v, %v", r, out.Problems)
		}

		s.Net.HealAll()
		time.Sleep(7 * time.Second) // dc3 is current, but not yet for the 10 s of rule R2
		if _, got := overview(s, "1s1", 2*time.Second); !strings.Contains(got, "dc3 recovering") {
			s.T.Errorf("healed: %s", got)
		}
	})
}

// The servers of dc2 have no replication token, which the primary learns only by asking them.
func TestFederationOverviewOfLagAndLostLeader(t *testing.T) {
	t.Parallel()
	hcl := func(string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", tokens { initial_management = %[1]q, agent = %[1]q, dns = %[1]q } }`, lab.RootToken)
	}
	lab.WithSites(t, "1s1 1s2 1s3 2s1", hcl, func(s *lab.Sites) {
		time.Sleep(time.Minute) // the lag that the overview must show
		out, got := overview(s, "1s2", time.Second)
		// dc2 cannot check tokens at first, so a server may have turned to a relay, where it stays.
		if !strings.HasPrefix(got, "dc1 ok local, dc2 ok ") || out.Datacenters[1].Replication.Lag < time.Minute || len(out.Problems) != 1 ||
			!strings.HasPrefix(out.Problems[0].String(), "dc2: replication of ACL policies, ACL roles from dc1 fails") {
			s.T.Errorf("overview = %s, %+v; want both datacenters ok, a lag of a minute or more and one replication problem", got, out)
		}
		s.Net.Isolate(s.Nodes["1s1"].IP)
		s.Net.Isolate(s.Nodes["1s3"].IP)
		time.Sleep(5 * time.Second) // the length of the outage: dc1 is not yet lost
		if out, got = overview(s, "1s2", rpc.OverviewWait); !strings.HasPrefix(got, "dc1 no leader local, dc2 ok") || len(out.Notes) != 2 {
			s.T.Errorf("without a leader: %s: %+v", got, out)
		}
		time.Sleep(10 * time.Second) // now it is (R2)
		if _, got = overview(s, "2s1", time.Second); !strings.HasPrefix(got, "dc2 ok local, dc1 lost") {
			s.T.Errorf("the primary has no leader: %s", got)
		}
	})
}

// TestFederationOverviewOfServerToken gives the only server of dc2 DNS tokens that fail in different ways.
func TestFederationOverviewOfServerToken(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		dns := map[bool]string{false: lab.RootToken, true: lab.VictimSecret}[key == "2s1"]
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, replication = %[1]q, agent = %[1]q, dns = %q } }`, lab.RootToken, dns)
	}
	lab.WithSites(t, "1s1 2s1 2c1", hcl, func(s *lab.Sites) {
		want := func(when, problem string) {
			s.T.Helper()
			s.Eventually(time.Minute, when, func() error {
				out, _ := overview(s, "2c1", time.Second)
				if got := fmt.Sprint(out.Problems); !strings.Contains(got, problem) || len(out.Problems) > 1 {
					return fmt.Errorf("the problems are %s, want %q", got, problem)
				}
				return nil
			})
		}
		s.AwaitReplication()
		wide := acl.Policy{Name: "dns", Rules: lab.ReadAll}
		policy := lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: wide}).Policy
		s.Place("1s1", "web", "10.9.0.1")
		want("before the token exists", "dc1: its names are SERVFAIL, because the DNS token of a server is not valid there")

		token := acl.Token{SecretID: lab.VictimSecret, Policies: []acl.Link{{ID: policy.ID}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: token})
		want("when it exists, without a lookup", "[]")
		s.Settle()
		s.Expect("when it exists", "2c1", "web.service.dc1", "NOERROR 10.9.0.1")

		narrow := *policy
		narrow.Rules = `node_prefix "" { policy = "read" }`
		lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: narrow})
		time.Sleep(time.Second) // the deadline of a revocation; the query below must be the first one
		s.Expect("when it reads too little", "2c1", "db.service.dc1", "SERVFAIL")
		want("when it reads too little", "may not read all services and nodes")
		if _, _, err := s.Nodes["2c1"].Views.Service(s.T.Context(), "dc1", "db"); !strings.Contains(fmt.Sprint(err), "token of the server") {
			s.T.Errorf("the client agent's error is %v", err)
		}

		narrow.Rules = lab.ReadAll
		lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: narrow})
		want("when it reads all again", "[]")
	})
}
