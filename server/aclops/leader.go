package aclops

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
	"go.uber.org/zap"
)

const (
	// expiryInterval is how often expired tokens are deleted. They stop working when they
	// expire; this only bounds the space that they take.
	expiryInterval = 30 * time.Second
	// expiryBatch is the number of tokens that one log entry deletes.
	expiryBatch = 500
)

// BootstrapACL writes the built-in policies, the anonymous token and the initial management
// token. It runs on the primary datacenter's leader.
func (s *Ops) BootstrapACL(ctx context.Context) {
	if !s.Config.ACL.Enabled || !s.IsPrimary() {
		return
	}
	for warned := false; ctx.Err() == nil; {
		err := s.writeBuiltins(ctx)
		if err == nil {
			return
		}
		if !warned && ctx.Err() == nil {
			s.Log.Warn("failed to write the builtin ACL policies and tokens; retrying", zap.Error(err))
			warned = true
		}
		select {
		case <-time.After(backend.RetryMin):
		case <-ctx.Done():
		}
	}
}

// writeBuiltins creates any missing built-in policies and tokens.
func (s *Ops) writeBuiltins(ctx context.Context) error {
	if err := s.VerifyLeader(ctx); err != nil {
		return err // the state may lack the last changes of the previous leader
	}
	now := s.Store.State().ACLs(nil)
	c := &fsm.ChangeACL{}
	for _, p := range acl.Builtin() {
		if now.FindPolicy(p.ID) == nil {
			c.Policies = append(c.Policies, p)
		}
	}
	if now.Token(acl.AnonymousID) == nil {
		t := acl.Anonymous()
		if err := mint(t); err != nil {
			return err
		}
		c.Tokens = append(c.Tokens, t)
	}
	// As documented, a new initial_management secret creates a token even after bootstrap.
	if secret := s.Config.ACL.InitialManagement; secret != "" && now.TokenBySecret(secret) == nil {
		t, err := newManagementToken("Initial Management Token", secret)
		if err != nil {
			return err
		}
		if now.Bootstrapped() == 0 {
			c.Bootstrap = t
		} else {
			c.Tokens = append(c.Tokens, t)
		}
	}
	if len(c.Policies)+len(c.Tokens) == 0 && c.Bootstrap == nil {
		return nil
	}
	return s.ApplyACLs(ctx, c)
}

// ReapTokens periodically deletes expired tokens, including replicated ones, until ctx is done.
// It runs on the leader.
func (s *Ops) ReapTokens(ctx context.Context) {
	if !s.Config.ACL.Enabled {
		return
	}
	every := time.NewTicker(expiryInterval)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		for more := true; more && ctx.Err() == nil; {
			gone := s.Store.State().ACLs(nil).Expired(time.Now(), expiryBatch)
			if len(gone) == 0 {
				break
			}
			more = len(gone) == expiryBatch
			if err := s.ApplyACLs(ctx, &fsm.ChangeACL{DeleteTokens: gone}); err != nil && ctx.Err() == nil {
				s.Log.Warn("failed to delete expired ACL tokens; retrying", zap.Error(err))
				break
			}
		}
	}
}
