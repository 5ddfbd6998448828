package acl_test

import (
	"net/http"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestReturnedServerRefusesNoNewToken leaves a client agent with one server, which was off while a token was created. The agent must
// keep that token, as it does without any server.
func TestReturnedServerRefusesNoNewToken(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 1c1", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s3")
		set := acl.Token{Policies: []acl.Link{{ID: acl.ManagementID}}}
		in := &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}, Set: set}
		secret := lab.Insist(s, "1s1", rpc.ACLTokenSet, in).Token.SecretID
		time.Sleep(time.Second)
		accepted := blockLab{Sites: s}.replies("1c1", secret, "GET /v1/agent/self", http.StatusOK, "")
		s.Now("at first", accepted)
		s.Down("1s1", "1s2")
		s.Up("1s3")
		s.Consistently(2*time.Minute, "beside the returned server", accepted)
	})
}

// TestNewLocalTokenWaitsForNoPrimary uses each token at a follower before that has applied it. The primary does not answer.
func TestNewLocalTokenWaitsForNoPrimary(t *testing.T) {
	t.Parallel()
	withBlockLab(t, "1s1 2s1 2s2 2s3", "", "enable_token_replication = true", func(b blockLab) {
		for _, pair := range [][2]string{{"2s1", "2s2"}, {"2s1", "2s3"}, {"2s2", "2s3"}} {
			b.Distance(pair[0], pair[1], 40*time.Millisecond)
		}
		b.cutOff()
		for _, at := range []string{"2s1", "2s2", "2s3"} {
			set := acl.Token{Local: true, Policies: []acl.Link{{ID: acl.ManagementID}}}
			in := &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: rpc.Target{Token: b.admin}}, Set: set}
			secret := lab.Insist(b.Sites, at, rpc.ACLTokenSet, in).Token.SecretID
			b.wants("2s1 2s2 2s3", secret, "GET /v1/agent/self", http.StatusOK, "")
		}
	})
}
