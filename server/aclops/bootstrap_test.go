package aclops_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/test/servertest"
)

// TestBootstrapInFormerSecondary checks a primary datacenter that has copied tokens and was never bootstrapped.
func TestBootstrapInFormerSecondary(t *testing.T) {
	management := []acl.Link{{ID: acl.ManagementID}}
	past := time.Now().Add(-time.Hour)
	for name, tt := range map[string]struct {
		token   acl.Token
		refused bool
	}{
		"management token":  {acl.Token{Policies: management}, true},
		"local token":       {acl.Token{Policies: management, Local: true}, true},
		"by a role":         {acl.Token{Roles: []acl.Link{{ID: "admins"}}}, true},
		"by another policy": {acl.Token{Policies: []acl.Link{{ID: "acls"}}}, true},
		"read-only token":   {acl.Token{Policies: []acl.Link{{ID: acl.ReadOnlyID}}}, false},
		"expired token":     {acl.Token{Policies: management, ExpirationTime: &past}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var reset uint64
			s, st := servertest.OpenWithACLs(t, func(c *backend.Config) {
				c.ACL.InitialManagement, c.ACL.TakeReset = "", func() uint64 { return reset }
			})
			tt.token.AccessorID, tt.token.SecretID = "copy", servertest.Master
			_, index, err := store.Apply(t.Context(), st, fsm.TypeACL, &fsm.ChangeACL{
				Copied: true, Tokens: []*acl.Token{&tt.token},
				Policies: []*acl.Policy{{ID: "acls", Name: "acls", Rules: `acl = "write"`}},
				Roles:    []*acl.Role{{ID: "admins", Name: "admins", Policies: management}},
			})
			if err != nil {
				t.Fatal(err)
			}
			if tt.refused {
				servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, fmt.Sprintf("(reset index: %d)", index))
				reset = index
			}
			servertest.Do(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{})
			servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "no longer allowed")
		})
	}
}

// TestEnrolledBootstrapNeedsReset checks an enrolled server that has lost its data, and has no token yet.
func TestEnrolledBootstrapNeedsReset(t *testing.T) {
	var reset uint64
	s, _ := servertest.OpenWithACLs(t, func(c *backend.Config) {
		c.ACL.InitialManagement, c.ACL.TakeReset, c.ACL.AlwaysReset = "", func() uint64 { return reset }, true
	})
	servertest.Denied(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{}, fault.Denied, "(reset index: 1)")
	reset = 1
	servertest.Do(t, s, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{})
}
