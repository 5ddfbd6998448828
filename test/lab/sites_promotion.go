package lab

import (
	"fmt"
	"strings"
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
		time.Sleep(10 * time.Second)
		test(s)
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
	for key := range strings.FieldsSeq(keys) {
		if !s.Await(time.Minute, func() bool { return s.Nodes[key].Primary() == want }) {
			s.T.Fatalf("%s has the primary %s, want %s", key, s.Nodes[key].Primary(), want)
		}
	}
}
