package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// overview returns the state of the federation at an agent, and a summary such as "dc1 ok local, dc2 lost none". It fails
// the test unless the answer comes within the given fake time.
func (s *sites) overview(key string, within time.Duration) (*condition.Overview, string) {
	s.t.Helper()
	began := time.Now()
	in := &rpc.FederationOverviewRequest{Target: rpc.Target{Token: s.token}}
	out, err := rpc.Call(s.t.Context(), s.nodes[key].d.Caller(), rpc.FederationOverview, in)
	if took := time.Since(began); err != nil || took > within {
		s.t.Fatalf("the overview at %s took %v: %v", key, took, err)
	}
	var lines []string
	for _, dc := range out.Datacenters {
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(dc.Datacenter, dc.State, dc.Path, dc.ViaServer, dc.ViaDatacenter)))
	}
	return out, strings.Join(lines, ", ")
}

func TestFederationOverview(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1c1 2s1 3s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *sites) {
		want := func(when, key, summary string) *condition.Overview {
			s.t.Helper()
			out, got := s.overview(key, 500*time.Millisecond)
			if got != summary || out.Primary != "dc1" {
				s.t.Fatalf("%s: %s has %q, want %q: %+v", when, key, got, summary, out)
			}
			return out
		}
		s.distance("1", "2", 40*time.Millisecond)
		s.distance("2", "3", 20*time.Millisecond)
		time.Sleep(30 * time.Second)
		out := want("healthy", "1c1", "dc1 ok local, dc2 ok direct, dc3 ok direct")
		dc2 := out.Datacenters[1]
		if *dc2.RTT != 40*time.Millisecond || *dc2.NamesAge > 2*time.Second || dc2.Primary != "dc1" || dc2.Replication.Lag != 0 ||
			out.Datacenters[0].Replication != nil || len(out.Problems)+len(out.Notes) > 0 {
			s.t.Errorf("healthy: %+v", out)
		}

		s.between("1", "3", s.net.Cut)
		time.Sleep(2 * time.Minute)
		out = want("hub and spoke", "1c1", "dc1 ok local, dc2 ok direct, dc3 ok relayed 2s1 dc2")
		if dc3 := out.Datacenters[2]; *dc3.RTT != 60*time.Millisecond || dc3.Replication == nil {
			s.t.Errorf("hub and spoke: %+v", dc3)
		}

		s.between("2", "3", s.net.Cut)
		time.Sleep(time.Minute)
		out = want("cut off", "1c1", "dc1 ok local, dc2 ok direct, dc3 lost none")
		if dc3 := out.Datacenters[2]; dc3.RTT != nil || *dc3.NamesAge < 59*time.Second || dc3.Replication != nil {
			s.t.Errorf("cut off: %+v", dc3)
		}
		out = want("cut off", "3s1", "dc3 ok local, dc1 lost none, dc2 lost none")
		if r := out.Datacenters[0].Replication; r.Lag < time.Minute || len(out.Problems) != 1 ||
			!strings.HasPrefix(out.Problems[0].String(), "dc3: replication of config entries from dc1 fails") {
			s.t.Errorf("cut off: %+v, %v", r, out.Problems)
		}

		s.net.HealAll()
		time.Sleep(7 * time.Second)
		if _, got := s.overview("1s1", 2*time.Second); !strings.Contains(got, "dc3 recovering") {
			s.t.Errorf("healed: %s", got)
		}
	})
}

// The servers of dc2 have no replication token, which the primary learns only by asking them.
func TestFederationOverviewOfLagAndLostLeader(t *testing.T) {
	t.Parallel()
	hcl := func(string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", tokens { initial_management = %[1]q, agent = %[1]q, dns = %[1]q } }`, rootToken)
	}
	withSites(t, "1s1 1s2 1s3 2s1", hcl, func(s *sites) {
		time.Sleep(time.Minute)
		out, got := s.overview("1s2", time.Second)
		// dc2 cannot check tokens at first, so a server may have turned to a relay, where it stays.
		if !strings.HasPrefix(got, "dc1 ok local, dc2 ok ") || out.Datacenters[1].Replication.Lag < time.Minute || len(out.Problems) != 1 ||
			!strings.HasPrefix(out.Problems[0].String(), "dc2: replication of ACL policies, ACL roles from dc1 fails") {
			s.t.Errorf("overview = %s, %+v; want both datacenters ok, a lag of a minute or more and one replication problem", got, out)
		}
		s.net.Isolate(s.nodes["1s1"].ip)
		s.net.Isolate(s.nodes["1s3"].ip)
		time.Sleep(5 * time.Second)
		if out, got = s.overview("1s2", rpc.OverviewWait); !strings.HasPrefix(got, "dc1 no leader local, dc2 ok") || len(out.Notes) != 2 {
			s.t.Errorf("without a leader: %s: %+v", got, out)
		}
		time.Sleep(10 * time.Second)
		if _, got = s.overview("2s1", time.Second); !strings.HasPrefix(got, "dc2 ok local, dc1 lost") {
			s.t.Errorf("the primary has no leader: %s", got)
		}
	})
}

// TestFederationOverviewOfServerToken gives the only server of dc2 DNS tokens that fail in different ways.
func TestFederationOverviewOfServerToken(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		dns := map[bool]string{false: rootToken, true: victimSecret}[key == "2s1"]
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, replication = %[1]q, agent = %[1]q, dns = %q } }`, rootToken, dns)
	}
	withSites(t, "1s1 2s1 2c1", hcl, func(s *sites) {
		want := func(when, problem string) {
			s.t.Helper()
			time.Sleep(time.Minute)
			out, _ := s.overview("2c1", time.Second)
			if got := fmt.Sprint(out.Problems); !strings.Contains(got, problem) || len(out.Problems) > 1 {
				s.t.Errorf("%s: the problems are %s, want %q", when, got, problem)
			}
		}
		const all = `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`
		policy := insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: acl.Policy{Name: "dns", Rules: all}}).Policy
		s.place("1s1", "web", "10.9.0.1")
		want("before the token exists", "dc1: its names are SERVFAIL, because the DNS token of a server is not valid there")

		token := acl.Token{SecretID: victimSecret, Policies: []acl.Link{{ID: policy.ID}}}
		insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: token})
		want("when it exists, without a lookup", "[]")
		s.expect("when it exists", "2c1", "web.service.dc1", "NOERROR 10.9.0.1")

		narrow := *policy
		narrow.Rules = `node_prefix "" { policy = "read" }`
		insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: narrow})
		time.Sleep(time.Second)
		s.expect("when it reads too little", "2c1", "db.service.dc1", "SERVFAIL")
		want("when it reads too little", "may not read all services and nodes")
		if _, _, err := s.nodes["2c1"].d.Names().Service(s.t.Context(), "dc1", "db"); !strings.Contains(fmt.Sprint(err), "token of the server") {
			s.t.Errorf("the client agent's error is %v", err)
		}

		narrow.Rules = all
		insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: narrow})
		want("when it reads all again", "[]")
	})
}
