package federation_test

import (
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestRespelledNamesStayReplicated writes names again in another case. The other kinds have no name, or store it in lower case.
func TestRespelledNamesStayReplicated(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		var policy acl.Policy
		var role acl.Role
		for _, name := range []string{"web", "Web", "web"} {
			policy.Name, role.Name = name, name
			policy.ID = lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: policy}).Policy.ID
			role.ID = lab.Insist(s, "1s1", rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: s.AsRoot(), Set: role}).Role.ID
			lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults(name))
			copied := func() error {
				st := s.Nodes["2s1"].Store.State()
				p, r := st.ACLs(nil).FindPolicy(policy.ID), st.ACLs(nil).FindRole(role.ID)
				_, entries := st.ConfigEntries().List(nil, "service-defaults")
				all := p != nil && r != nil && len(entries) == 1
				return lab.Unless(all && p.Name == name && r.Name == name && entries[0].Name == name, "dc2 has %v, %v and %v", p, r, entries)
			}
			s.Eventually(5*time.Second, name, copied)
			s.Consistently(5*time.Second, name, copied)
		}
	})
}
