package enrolops

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
)

// readOnlyPolicy returns the policy for root's commands on every machine. It gives no access to keys, tokens or gossip keys.
func readOnlyPolicy() *acl.Policy {
	return &acl.Policy{
		ID: "e0000000-0000-4000-8000-000000000001", Name: "enrolled-read-only", Description: "For root's commands on enrolled machines",
		Rules: `operator = "read"
mesh     = "deny"
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }
query_prefix "" { policy = "read" }
dns_zone "" { policy = "read" }
`,
	}
}

func replicationPolicy() *acl.Policy {
	return &acl.Policy{
		ID: "e0000000-0000-4000-8000-000000000002", Name: "enrolled-replication", Description: "For enrolled servers outside branches",
		Rules: `acl      = "write"
operator = "write"
dns_zone "" { policy = "read" }
service_prefix "" {
  policy     = "read"
  intentions = "read"
}
`,
	}
}

func linkTo(p *acl.Policy) []acl.Link { return []acl.Link{{ID: p.ID, Name: p.Name}} }

func tokensOf(m *trust.Machine, secrets trust.Tokens) []*acl.Token {
	dc := m.Site.Datacenter
	agent := &acl.Token{
		Description: "Agent", SecretID: secrets.Agent, Local: true, NodeIdentities: []acl.NodeIdentity{{NodeName: m.Name, Datacenter: dc}},
	}
	for _, name := range m.Services {
		agent.ServiceIdentities = append(agent.ServiceIdentities, acl.ServiceIdentity{ServiceName: name})
	}
	all := []*acl.Token{
		agent,
		{Description: "DNS", SecretID: secrets.DNS, Local: !m.HoldsRoot(), TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "builtin/dns"}}},
		{Description: "Read-only", SecretID: secrets.ReadOnly, Local: true, Policies: linkTo(readOnlyPolicy())},
	}
	if m.HoldsRoot() {
		all = append(all, &acl.Token{Description: "Replication", SecretID: secrets.Replication, Policies: linkTo(replicationPolicy())})
	}
	for _, t := range all {
		t.AccessorID, t.CreateTime = trust.AccessorOf(t.SecretID), trust.Stamp(time.Now())
		t.Description += " token of the enrolled machine " + m.Name + " in " + dc
		t.Seal()
	}
	return all
}

// createTokens creates the machine's missing tokens that belong in this datacenter, and returns the secrets of all its tokens
// that belong here. It never overwrites the rights that an administrator has given.
func (s *Ops) createTokens(ctx context.Context, id *identity.State, m *trust.Machine, derived trust.Tokens) (trust.Tokens, error) {
	now, c := s.Store.State().ACLs(nil), &fsm.ChangeACL{Copied: true}
	secrets := map[string]string{} // by accessor ID
	for _, t := range tokensOf(m, derived) {
		if !s.writes(id, m, t) {
			continue
		}
		switch stored := now.Token(t.AccessorID); {
		case stored == nil:
			if id.TokenGeneration > 0 {
				t = withSecret(t, trust.NewTokenSecret(t.AccessorID, id.TokenGeneration))
			}
			c.Tokens = append(c.Tokens, t)
		default:
			t = stored
		}
		secrets[t.AccessorID] = t.SecretID
	}
	for _, t := range c.Tokens {
		if overlap := trust.RetiringAccessor(t.SecretID); now.Token(overlap) != nil {
			c.DeleteTokens = append(c.DeleteTokens, overlap)
		}
	}
	if len(c.Tokens) > 0 {
		if err := s.ApplyACLs(ctx, c); err != nil {
			return trust.Tokens{}, err
		}
	}
	return m.Accessors.Map(func(accessor string) string { return secrets[accessor] }), nil
}

// createPolicies creates the policies of machines in the primary datacenter, and the management token of a new federation.
func (s *Ops) createPolicies(ctx context.Context, id *identity.State) error {
	now, c := s.Store.State().ACLs(nil), new(fsm.ChangeACL)
	for _, p := range []*acl.Policy{readOnlyPolicy(), replicationPolicy()} {
		if now.FindPolicy(p.ID) == nil {
			p.Seal()
			c.Policies = append(c.Policies, p)
		}
	}
	if id.Management != "" && now.Bootstrapped() == 0 && s.PromotionRecord() == nil {
		c.Bootstrap = &acl.Token{
			AccessorID: trust.AccessorOf(id.Self.ID()), SecretID: id.Management, Description: "Management token of consul init",
			Policies: []acl.Link{{ID: acl.ManagementID, Name: acl.ManagementName}}, CreateTime: trust.Stamp(time.Now()),
		}
		c.Bootstrap.Seal()
	}
	if !s.IsPrimary() || (c.Policies == nil && c.Bootstrap == nil) {
		return nil
	}
	return s.ApplyACLs(ctx, c)
}

// deleteRevokedTokens deletes the tokens of revoked machines. It also deletes the replicas of global tokens, so that a
// revocation does not wait for the primary. It ignores the records of other branches, which could name any token.
func (s *Ops) deleteRevokedTokens(ctx context.Context) error {
	id, now := s.keeper.State(), s.Store.State().ACLs(nil)
	var revoked []string
	for _, m := range id.Ledger.Revoked() {
		if m.Site == id.Self.Site || m.HoldsRoot() {
			revoked = append(revoked, backend.Keep(m.Accessors.All(), func(accessor string) bool { return now.Token(accessor) != nil })...)
		}
	}
	for batch := range slices.Chunk(revoked, 500) {
		if err := s.ApplyACLs(ctx, &fsm.ChangeACL{DeleteTokens: batch}); err != nil {
			return err
		}
	}
	return nil
}
