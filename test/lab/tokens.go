package lab

import (
	"fmt"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
)

// Secrets and settings for agents with ACLs.
const (
	RootToken     = "11111111-1111-4111-8111-111111111111"
	RecoveryToken = "22222222-2222-4222-8222-222222222222"
	VictimSecret  = "22222222-2222-2222-2222-222222222222"
	NobodysToken  = "99999999-9999-4999-8999-999999999999"

	DenyAll  = `acl { enabled = true, default_policy = "deny" }`
	RootedIn = `acl { enabled = true, default_policy = "deny", tokens { initial_management = "` + RootToken + `" } }`
)

// Rules for DNS tokens.
const (
	ReadAll = `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`
	ReadWeb = `node_prefix "" { policy = "read" } service "web" { policy = "read" }`
)

// Denying returns the configuration of an agent under the default policy deny.
func Denying(dnsToken string, replication bool) string {
	return fmt.Sprintf(`primary_datacenter = "dc1"
		acl {
			enabled = true, default_policy = "deny", enable_token_replication = %t
			tokens { initial_management = %[2]q, agent = %[2]q, replication = %[2]q, dns = %q }
		}`, replication, RootToken, dnsToken)
}

// AwaitDNSTokens waits until each datacenter accepts the DNS token of each agent, and then settles. It is for tokens that a test creates
// after the start, since an agent pauses after a refusal. It subscribes the agents to the service consul only.
func (s *Sites) AwaitDNSTokens() {
	s.T.Helper()
	s.Eventually(35*time.Second, "the DNS tokens work", func() error {
		for _, n := range s.Running(false) {
			for _, server := range s.Running(true) {
				name := "consul.service." + server.Datacenter()
				if got := n.Ask(name); got == "SERVFAIL" || strings.Contains(got, "stale") {
					return fmt.Errorf("%s answers %q for %s, want a current answer", n.Key, got, name)
				}
			}
		}
		return nil
	})
	s.AwaitReplication()
}

// AsRoot returns the options of an ACL write with the test's own token.
func (s *Sites) AsRoot() rpc.ACLWrite { return rpc.ACLWrite{Target: rpc.Target{Token: s.Token}} }

// Manager creates a token with all rights.
func (s *Sites) Manager(key, description string, local bool) *acl.Token {
	s.T.Helper()
	set := acl.Token{Description: description, Local: local, Policies: []acl.Link{{ID: acl.ManagementID}}}
	return Insist(s, key, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: set}).Token
}

// TokenWith creates a policy, and a token with that policy.
func (s *Sites) TokenWith(key string, policy acl.Policy) *acl.Token {
	s.T.Helper()
	id := Insist(s, key, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: policy}).Policy.ID
	set := acl.Token{Policies: []acl.Link{{ID: id}}}
	return Insist(s, key, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: set}).Token
}

// Revoke deletes a token.
func (s *Sites) Revoke(key string, t *acl.Token) {
	s.T.Helper()
	Insist(s, key, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: s.AsRoot(), ID: t.AccessorID})
}

// HasToken returns a Look at whether each of the servers stores the token, or does not.
func (s *Sites) HasToken(keys string, t *acl.Token, want bool) Look {
	return s.Each(keys, func(n *Node) error {
		if got := n.Store.State().ACLs(nil).Token(t.AccessorID) != nil; got != want {
			return fmt.Errorf("it stores the token %q: %t, want %t", t.Description, got, want)
		}
		return nil
	})
}

// WantToken waits until the servers store the token, or do not.
func (s *Sites) WantToken(keys string, t *acl.Token, want bool) {
	s.T.Helper()
	s.Eventually(time.Minute, "the tokens replicate", s.HasToken(keys, t, want))
}
