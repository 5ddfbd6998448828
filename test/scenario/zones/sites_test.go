package zones_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// TestOwnNameFollowsFailover asks client agents of two secondaries. Only dc2 has copies of the tokens.
func TestOwnNameFollowsFailover(t *testing.T) {
	const dnsToken, name = "d0000000-0000-0000-0000-000000000001", "db.corp.example."
	hcl := func(key string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = %v
			tokens { initial_management = %[2]q, agent = %[2]q, replication = %[2]q, dns = %q } }`, key[0] == '2', lab.RootToken, dnsToken)
	}
	lab.WithSites(t, "1s1 2s1 2c1 3s1 3c1", hcl, func(s *lab.Sites) {
		root := rpc.Target{Token: lab.RootToken}
		token := acl.Token{SecretID: dnsToken, TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "builtin/dns"}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: root}, Set: token})
		s.Resolver("db", `"Failover": {"*": {"Datacenters": ["dc3"]}}`)
		s.Place("2s1", "db", "10.2.0.1")
		s.Place("3s1", "db", "10.3.0.1")
		write := func(lines ...string) {
			in := &rpc.ZoneApplyRequest{Target: root, Zone: "corp.example.", Create: true}
			for _, line := range lines {
				in.Changes = append(in.Changes, zones.Change(s.T, line))
			}
			lab.Insist(s, "2c1", rpc.ZoneApply, in)
		}
		write("set db.corp.example ALIAS db.service.consul")
		s.AwaitDNSTokens()
		s.Eventually(15*time.Second, "at first", s.Answers("2s1 2c1", name, "NOERROR 10.2.0.1"), s.Answers("3s1 3c1", name, "NOERROR 10.3.0.1"))

		write("set ntp.corp.example A 10.0.0.1", "set@dc3 ntp.corp.example A 10.0.0.3")
		s.Eventually(time.Second, "after a change",
			s.Answers("1s1 2c1", "ntp.corp.example.", "NOERROR 10.0.0.1"),
			s.Answers("3c1", "ntp.corp.example.", "NOERROR 10.0.0.3"))

		lab.Insist(s, "2s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Target: root, Deregistration: catalog.Deregistration{Node: "node-db"}})
		s.Eventually(time.Second, "after the failover", s.Answers("2c1", name, "NOERROR 10.3.0.1"))

		time.Sleep(saveTime)
		s.Down("1s1", "2s1", "3s1", "2c1")
		s.Up("2c1")
		s.Eventually(10*time.Second, "without servers", s.Answers("2c1 3c1", name, "NOERROR stale 10.3.0.1"))

		s.Up("3s1") // it has only the saved rights of its DNS token
		known := s.Answers("3s1 3c1", "ntp.corp.example.", "NOERROR stale 10.0.0.3")
		s.Eventually(time.Minute, "without the primary", known)
		s.Consistently(time.Minute, "without the primary", known)
	})
}
