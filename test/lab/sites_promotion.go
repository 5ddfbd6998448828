package lab

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// Promotable gives each agent of a federation the files that the manual describes. The primary is dc1.
func Promotable(key string) string {
	tokens, copies := fmt.Sprintf("replication = %q", RootToken), true
	if key[0] == '1' {
		tokens, copies = fmt.Sprintf("initial_management = %q", RootToken), false
	}
	if key[1] == 'c' {
		tokens, copies = "", false
	}
	return fmt.Sprintf(`primary_datacenter = "dc1"
		acl { enabled = true, default_policy = "deny", enable_token_replication = %t
		tokens { agent = %q
		%s } }`, copies, RootToken, tokens)
}

// WithPromotable runs test when the secondaries have their first copies.
func WithPromotable(t *testing.T, keys string, hcl func(string) string, test func(s *Sites)) {
	t.Parallel()
	WithSites(t, keys, hcl, func(s *Sites) {
		s.AwaitReplication()
		test(s)
	})
}

// AwaitReplication waits until each secondary copies every kind from its primary, and then settles. Settle alone can return while
// a secondary pauses after an attempt that came before its join.
func (s *Sites) AwaitReplication() {
	s.T.Helper()
	s.Eventually(10*time.Second, "the secondaries replicate", func() error {
		for _, n := range s.Running(true) {
			if !n.Store.IsLeader() || n.Primary() == n.Datacenter() {
				continue
			}
			kinds := n.Operations.Replicator.Replications()
			if len(kinds) == 0 {
				return fmt.Errorf("%s has not begun", n.Key)
			}
			for _, kind := range kinds {
				if !kind.Current {
					return fmt.Errorf("a copy at %s is not current: %+v", n.Key, kind)
				}
			}
		}
		return nil
	})
	s.Settle()
}

// HasPrimary returns a Look at whether each of the agents has the primary.
func (s *Sites) HasPrimary(keys, want string) Look {
	return s.Each(keys, func(n *Node) error {
		if got := n.Primary(); got != want {
			return fmt.Errorf("the primary is %s, want %s", got, want)
		}
		return nil
	})
}

// TryPromote asks an agent once to promote its datacenter.
func (s *Sites) TryPromote(key string, in rpc.PromoteRequest) (*promotion.Outcome, error) {
	return rpc.Call(s.T.Context(), s.Nodes[key].Caller, rpc.Promote, &in)
}

// PromoteWith promotes the datacenter of an agent, with a token.
func (s *Sites) PromoteWith(key, secret string) *promotion.Outcome {
	s.T.Helper()
	out, err := s.TryPromote(key, rpc.PromoteRequest{Target: rpc.Target{Token: secret}})
	if err != nil || !out.Promoted {
		s.T.Fatalf("promotion at %s: %+v, %v", key, out, err)
	}
	return out
}

// WantPrimary waits until each of the agents has the primary.
func (s *Sites) WantPrimary(keys, want string) {
	s.T.Helper()
	s.Eventually(time.Minute, "the agents follow "+want, s.HasPrimary(keys, want))
}
