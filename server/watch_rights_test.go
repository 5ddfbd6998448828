package server_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/test/servertest"
)

// TestWatchFollowsItsToken checks that a blocking query runs again for the changes of its own token's rules, and for no others.
func TestWatchFollowsItsToken(t *testing.T) {
	for _, links := range []int{1, 10} { // a token with many links watches whole tables
		t.Run(fmt.Sprint(links, " policies"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, root := servertest.OpenPrimary(t, servertest.Master), servertest.Writing(servertest.Master)
				token := func(set acl.Token, update bool) *acl.Token {
					return servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: set, Update: update}).Token
				}
				remove := func(gone *acl.Token) {
					servertest.Do(t, s, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: root, ID: gone.AccessorID})
				}
				block := func(blocked *acl.Token) {
					servertest.Do(t, s, rpc.ACLBlock, &rpc.ACLBlockRequest{Target: root.Target, Accessor: blocked.AccessorID})
				}
				role, policy := acl.Role{Name: "role"}, new(acl.Policy)
				for n := range links {
					policy = servertest.Policy(t, s, fmt.Sprint("policy", n), "")
					role.Policies = append(role.Policies, acl.Link{ID: policy.ID})
				}
				role = *servertest.Do(t, s, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: root, Set: role}).Role
				own, blocked := token(acl.Token{Roles: []acl.Link{{ID: role.ID}}}, false), token(acl.Token{}, false)

				var wg sync.WaitGroup
				defer wg.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var runs atomic.Int32
				watch := func(secret string) chan error {
					ended := make(chan error, 1)
					wg.Go(func() {
						opts := &rpc.ReadOptions{Target: servertest.By(secret), MinIndex: 1 << 40, MaxWait: rpc.MaxWait}
						ended <- s.Read(ctx, opts, new(rpc.ReadMeta), func(memdb.WatchSet, *authz.Filter) (uint64, error) {
							runs.Add(1)
							return 1, nil
						})
					})
					return ended
				}
				wantRuns := func(after string, want int32) {
					t.Helper()
					time.Sleep(time.Millisecond)
					if got := runs.Swap(0); got != want {
						t.Errorf("after %s, the queries ran %d times, want %d", after, got, want)
					}
				}
				ownEnded, blockedEnded := watch(own.SecretID), watch(blocked.SecretID)
				wantRuns("their start", 2)
				compiled, _ := s.Authenticate(ctx, own.SecretID)
				remove(token(acl.Token{}, false))
				wantRuns("the deletion of another token", 0)
				block(token(acl.Token{}, false))
				wantRuns("the block of another token", 0)
				servertest.Policy(t, s, "other", "")
				wantRuns("the creation of another policy", 0)
				if now, _ := s.Authenticate(ctx, own.SecretID); now != compiled {
					t.Error("changes of other tokens and policies have made the server compile the token again")
				}
				policy.Rules = `operator = "read"`
				servertest.Do(t, s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: root, Set: *policy})
				wantRuns("a change of the policy", 1)
				role.Policies = nil
				servertest.Do(t, s, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: root, Set: role})
				wantRuns("a change of the role", 1)
				own.Policies = []acl.Link{{ID: policy.ID}}
				token(*own, true)
				wantRuns("a change of the token", 1)
				remove(own)
				block(blocked)
				wantRuns("the revocations", 0)
				for what, ended := range map[string]chan error{"deleted": ownEnded, "blocked": blockedEnded} {
					if len(ended) == 0 || !errors.Is(<-ended, fault.Denied) {
						t.Errorf("the query of the %s token has not ended with a denial", what)
					}
				}
			})
		})
	}
}
