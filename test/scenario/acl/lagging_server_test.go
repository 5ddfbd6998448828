package acl_test

import (
	"net/http"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// create returns a new management token.
func (b blockLab) create(at string, local bool) *acl.Token {
	set := acl.Token{Local: local, Policies: []acl.Link{{ID: acl.ManagementID}}}
	in := &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}, Set: set}
	return lab.Insist(b.Sites, at, rpc.ACLTokenSet, in).Token
}

// TestReturnedServerRefusesNoNewToken leaves a client agent with one server, which was off while a token was created. The agent must
// keep that token, as it does without any server.
func TestReturnedServerRefusesNoNewToken(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 1c1", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s3")
		b := blockLab{Sites: s}
		secret := b.create("1s1", false).SecretID
		time.Sleep(time.Second)
		accepted := b.replies("1c1", secret, "GET /v1/agent/self", http.StatusOK, "")
		s.Now("at first", accepted)
		s.Down("1s1", "1s2")
		s.Up("1s3")
		s.Consistently(2*time.Minute, "beside the returned server", accepted)
	})
}

// TestReturnedServerOfSecondary is the same in a secondary datacenter. The primary knows neither the new local token nor the deleted global
// one, and its word counts only for the latter.
func TestReturnedServerOfSecondary(t *testing.T) {
	t.Parallel()
	withBlockLab(t, "1s1 2s1 2s2 2s3 2c1", "", "enable_token_replication = true", func(b blockLab) {
		b.Down("2s3")
		local, global := b.create("2s1", true), b.create("1s1", false)
		time.Sleep(time.Second) // the followers apply the tokens
		accepted := b.replies("2c1", local.SecretID, "GET /v1/agent/self", http.StatusOK, "")
		b.Now("at first", accepted)
		b.wants("2c1", global.SecretID, "GET /v1/agent/self", http.StatusOK, "")
		b.Down("2s1", "2s2")
		b.wants("1s1", lab.RootToken, "DELETE /v1/acl/token/"+global.AccessorID, http.StatusOK, "")
		b.Up("2s3")
		b.Consistently(2*time.Minute, "beside the returned server", accepted)
		b.wants("2c1", global.SecretID, "GET /v1/agent/self", http.StatusForbidden, "")
	})
}

// TestServerWithoutLeaderRefusesDeletedToken has a server that has seen the deletion before the outage, and that may restart in it.
func TestServerWithoutLeaderRefusesDeletedToken(t *testing.T) {
	t.Parallel()
	for dc, keys := range map[string]string{"1": "1s1 1s2 1s3 1c1 2s1", "2": "1s1 2s1 2s2 2s3 2c1"} {
		t.Run("dc"+dc, func(t *testing.T) {
			withBlockLab(t, keys, "", "enable_token_replication = true", func(b blockLab) {
				tokens := []*acl.Token{b.create(dc+"s1", true), b.create(dc+"s1", true)}
				time.Sleep(time.Second) // the followers apply the tokens
				for _, token := range tokens {
					b.wants(dc+"c1", token.SecretID, "GET /v1/agent/self", http.StatusOK, "")
					b.wants(dc+"s1", lab.RootToken, "DELETE /v1/acl/token/"+token.AccessorID, http.StatusOK, "")
				}
				time.Sleep(2 * time.Second) // each server marks the deletions as committed on its disk
				b.Down(dc+"s1", dc+"s2")
				for _, token := range tokens {
					time.Sleep(time.Minute) // longer than acl.token_ttl; the second token meets the restarted server
					b.wants(dc+"c1", token.SecretID, "GET /v1/agent/self", http.StatusForbidden, "")
					b.Down(dc + "s3")
					b.Up(dc + "s3")
				}
			})
		})
	}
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
			b.wants("2s1 2s2 2s3", b.create(at, true).SecretID, "GET /v1/agent/self", http.StatusOK, "")
			for _, asked := range []string{"2s1", "2s2", "2s3"} { // as a client agent does
				secret, began := b.create(at, true).SecretID, time.Now()
				lab.Insist(b.Sites, asked, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}})
				if waited := time.Since(began); waited > 500*time.Millisecond {
					t.Errorf("%s has needed %v to resolve a token that %s has created", asked, waited, at)
				}
			}
		}
	})
}
