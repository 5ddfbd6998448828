package replication_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// TestSwappedNames checks the replication of policies and roles that exchange their names.
func TestSwappedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guarded := func(c *backend.Config) {
			c.ACL = backend.ACL{Enabled: true, InitialManagement: servertest.Master, ReplicationToken: func() string { return servertest.Master }}
		}
		primary, _ := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, _ *server.Deps) { guarded(c) })
		primary.ACLs.BootstrapACL(t.Context())
		link := &servertest.CutCaller{Caller: primary}
		copied, st := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			guarded(c)
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", link
		})
		policies, roles := map[string]*acl.Policy{}, map[string]*acl.Role{}
		setPolicy := func(p acl.Policy) *acl.Policy {
			return servertest.Do(t, primary, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: p}).Policy
		}
		setRole := func(r acl.Role) *acl.Role {
			return servertest.Do(t, primary, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: r}).Role
		}
		for _, name := range []string{"one", "two", "three"} {
			policies[name], roles[name] = setPolicy(acl.Policy{Name: name}), setRole(acl.Role{Name: name})
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); copied.Replicator.Replicate(ctx) }()
		defer func() { stop(); <-ended }()
		time.Sleep(time.Second)
		if st.State().ACLs(nil).PolicyNamed("three") == nil {
			t.Fatal("nothing is copied")
		}
		link.Down.Store(true)
		time.Sleep(time.Second)
		for _, step := range [][2]string{{"one", "free"}, {"two", "one"}, {"three", "two"}, {"one", "three"}} { // all in a circle
			p, r := *policies[step[0]], *roles[step[0]]
			p.Name, r.Name = step[1], step[1]
			setPolicy(p)
			setRole(r)
		}
		link.Down.Store(false)
		time.Sleep(time.Minute)
		now := st.State().ACLs(nil)
		for was, name := range map[string]string{"one": "three", "two": "one", "three": "two"} {
			if p := now.FindPolicy(policies[was].ID); p == nil || p.Name != name {
				t.Errorf("policy %s is %+v, want %s", was, p, name)
			}
			if r := now.FindRole(roles[was].ID); r == nil || r.Name != name {
				t.Errorf("role %s is %+v, want %s", was, r, name)
			}
		}
		out := servertest.Do(t, copied, rpc.ACLReplication,
			&rpc.ACLReplicationRequest{Target: rpc.Target{Token: servertest.Master}})
		if out.LastSuccess.Before(out.LastError) {
			t.Errorf("it says %+v", out)
		}
	})
}

// withoutPolicies is a primary datacenter whose list of policies can fail.
type withoutPolicies struct{ servertest.CutCaller }

func (c *withoutPolicies) Call(ctx context.Context, method string, in, out any) error {
	if method == rpc.ACLPolicyList.Name {
		return c.CutCaller.Call(ctx, method, in, out)
	}
	return c.Caller.Call(ctx, method, in, out)
}

// TestTokenAwaitsItsPolicy checks that no token is copied without its rights, and that a deletion does not wait for that (G12).
func TestTokenAwaitsItsPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guarded := backend.ACL{
			Enabled: true, InitialManagement: servertest.Master, TokenReplication: true, ReplicationToken: func() string { return servertest.Master },
		}
		primary, _ := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, _ *server.Deps) { c.ACL = guarded })
		primary.ACLs.BootstrapACL(t.Context())
		link := &withoutPolicies{servertest.CutCaller{Caller: primary}}
		copied, st := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
			c.ACL, c.Datacenter, c.PrimaryDatacenter, d.Remote = guarded, "dc2", "dc1", link
		})
		var replicating sync.WaitGroup
		defer replicating.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		replicating.Go(func() { copied.Replicator.Replicate(ctx) })
		root := servertest.Writing(servertest.Master)
		create := func(name string) *acl.Token {
			links := []acl.Link{{ID: servertest.Policy(t, primary, name, `service_prefix "" { policy = "read" }`).ID}}
			return servertest.Do(t, primary, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: acl.Token{Policies: links}}).Token
		}
		want := func(token *acl.Token, stored bool, after time.Duration) {
			t.Helper()
			<-time.After(after)
			if got := st.State().ACLs(nil).TokenBySecret(token.SecretID) != nil; got != stored {
				t.Fatalf("after %v, the token with %v is stored: %t, want %t", after, token.Policies, got, stored)
			}
		}
		early := create("early")
		want(early, true, time.Second)
		link.Down.Store(true)
		late := create("late")
		want(late, false, time.Minute)
		servertest.Do(t, primary, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: root, ID: early.AccessorID})
		want(early, false, 7*time.Second)
		link.Down.Store(false)
		want(late, true, time.Minute)

		// The replication of policies pauses after its failures, while a stored token exchanges its only policy for a new one.
		for n := range 5 {
			link.Down.Store(true)
			time.Sleep(2 * time.Minute)
			link.Down.Store(false)
			changed := *late
			changed.Policies = []acl.Link{{ID: servertest.Policy(t, primary, fmt.Sprint("next", n), `node_prefix "" { policy = "read" }`).ID}}
			servertest.Do(t, primary, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: changed, Update: true})
			time.Sleep(1100 * time.Millisecond)
			now := st.State().ACLs(nil)
			if got := now.Token(late.AccessorID).Policies; len(got) != 1 || got[0].ID != changed.Policies[0].ID || now.FindPolicy(got[0].ID) == nil {
				t.Fatalf("the copy of the token links to %v, want %v and a copy of that policy", got, changed.Policies)
			}
		}
	})
}
