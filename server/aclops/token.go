package aclops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/tablecopy"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/go-uuid"
)

const (
	// shortestToken and longestToken bound the TTL of a token, as documented. The minimum
	// tolerates small differences between the clocks of the servers.
	shortestToken = time.Minute
	longestToken  = 24 * time.Hour
	// tokenPageBytes ends a page of large tokens, so that it fits into a reply to any agent.
	tokenPageBytes = 4 << 20
)

func (s *Ops) bootstrap(ctx context.Context, in *rpc.ACLBootstrapRequest) (*rpc.ACLTokenReply, error) {
	if !s.IsPrimary() && s.deps.Replicator.Source().Expected() != "" {
		// Refuse to bootstrap a primary that has lost its data: the tokens replicated to this datacenter are still the valid ones.
		if err := s.deps.Replicator.Source().Verify(ctx); errors.Is(err, fault.Conflict) {
			return nil, fault.Newf(fault.Denied, "Permission denied: ACL bootstrap no longer allowed in this datacenter: %v", err)
		} else if err != nil {
			return nil, err
		}
	}
	if !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.ACLBootstrap, in)
	}
	if err := s.requireACLLeader(ctx, in.Target); err != nil {
		return nil, err
	}
	if in.Secret != "" && !backend.IsUUID(in.Secret) {
		return nil, fault.Newf(fault.Invalid, "invalid token: BootstrapSecret is not a valid UUID")
	}
	// A new leader may not have written the builtin policies yet.
	if s.Store.State().ACLs(nil).FindPolicy(acl.ManagementID) == nil {
		if err := s.writeBuiltins(ctx); err != nil && s.Store.State().ACLs(nil).FindPolicy(acl.ManagementID) == nil {
			return nil, err
		}
	}
	token, err := newManagementToken("Bootstrap Token (Global Management)", in.Secret)
	if err != nil {
		return nil, err
	}
	needed, reset := s.Store.State().ACLs(nil).ResetIndex(time.Now()), uint64(0)
	if s.Config.ACL.AlwaysReset {
		needed = max(needed, 1)
	}
	if s.Config.ACL.TakeReset != nil && needed > 0 {
		reset = s.Config.ACL.TakeReset()
	}
	if err := state.MayBootstrap(needed, reset); err != nil {
		return nil, err // fail before writing, so that unauthenticated callers cannot fill the raft log
	}
	if err := s.ApplyACLs(ctx, &fsm.ChangeACL{Bootstrap: token, Reset: reset}); err != nil {
		return nil, err
	}
	return s.tokenReply(token.AccessorID)
}

// newManagementToken returns a new token with all permissions.
func newManagementToken(description, secret string) (*acl.Token, error) {
	t := &acl.Token{Description: description, SecretID: secret, Policies: []acl.Link{{ID: acl.ManagementID, Name: acl.ManagementName}}}
	return t, mint(t)
}

// mint fills in a new token's missing IDs, creation time and hash.
func mint(t *acl.Token) error {
	for _, id := range []*string{&t.AccessorID, &t.SecretID} {
		if *id == "" {
			fresh, err := uuid4()
			if err != nil {
				return err
			}
			*id = fresh
		}
	}
	t.CreateTime = time.Now().UTC().Truncate(time.Second) // the raft log stores times in whole seconds
	t.Seal()
	return nil
}

func uuid4() (string, error) {
	id, err := uuid.GenerateUUID()
	if err != nil {
		return "", fault.Newf(fault.Unavailable, "could not generate the ID of an ACL token: %w", err)
	}
	return id, nil
}

func (s *Ops) setToken(ctx context.Context, in *rpc.ACLTokenSetRequest) (*rpc.ACLTokenReply, error) {
	if !in.Set.Local && !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.ACLTokenSet, in)
	}
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	t := in.Set
	now := s.Store.State().ACLs(nil)
	var err error
	if in.Update {
		err = prepareTokenUpdate(&t, in.TTL, now)
	} else {
		err = prepareNewToken(&t, in.TTL)
	}
	if err == nil {
		err = resolveLinks(&t.Policies, &t.Roles, t.ServiceIdentities, addedNodes(&t, now), t.TemplatedPolicies, now)
	}
	if err != nil {
		return nil, err
	}
	t.Seal()
	if err := s.ApplyACLs(ctx, &fsm.ChangeACL{Tokens: []*acl.Token{&t}, Update: in.Update}); err != nil {
		return nil, err
	}
	return s.tokenReply(t.AccessorID)
}

// addedNodes returns the node identities that are not in the stored version of t. Only these are validated, because the token of
// an enrolled machine has the machine's name, which may have dots and capital letters.
func addedNodes(t *acl.Token, now state.ACLs) []acl.NodeIdentity {
	old := now.Token(t.AccessorID)
	return backend.Keep(t.NodeIdentities, func(n acl.NodeIdentity) bool { return old == nil || !slices.Contains(old.NodeIdentities, n) })
}

// prepareNewToken validates a new token and sets its IDs and times.
func prepareNewToken(t *acl.Token, ttl time.Duration) error {
	switch {
	case t.AccessorID != "" && !backend.IsUUID(t.AccessorID):
		return fault.Newf(fault.Invalid, "Invalid Token: AccessorID - not a valid UUID")
	case t.SecretID != "" && !backend.IsUUID(t.SecretID):
		return fault.Newf(fault.Invalid, "Invalid Token: SecretID - not a valid UUID")
	case t.AuthMethod != "":
		return fault.Newf(fault.Invalid, "AuthMethod field is disallowed outside of Login: remove it from the token")
	case ttl < 0:
		return fault.Newf(fault.Invalid, "Token Expiration TTL '%s' should be > 0", ttl)
	case ttl > 0 && t.ExpirationTime != nil:
		return fault.Newf(fault.Invalid, "Token Expiration TTL and Expiration Time cannot both be set")
	}
	if err := mint(t); err != nil {
		return err
	}
	if t.ExpirationTime != nil {
		ttl = t.ExpirationTime.Sub(t.CreateTime)
	}
	switch {
	case ttl == 0 && t.ExpirationTime == nil:
		return nil
	case ttl < shortestToken:
		return fault.Newf(fault.Invalid, "ExpirationTime cannot be less than %s in the future (was %s)", shortestToken, ttl)
	case ttl > longestToken:
		return fault.Newf(fault.Invalid, "ExpirationTime cannot be more than %s in the future (was %s)", longestToken, ttl)
	}
	end := t.CreateTime.Add(ttl).Truncate(time.Second)
	t.ExpirationTime = &end
	return nil
}

// prepareTokenUpdate validates a token update and copies immutable fields from the stored token.
func prepareTokenUpdate(t *acl.Token, ttl time.Duration, now state.ACLs) error {
	if !backend.IsUUID(t.AccessorID) {
		return fault.Newf(fault.Invalid, "Invalid Token: AccessorID - not a valid UUID")
	}
	old := now.Token(t.AccessorID)
	switch {
	case old == nil || old.Expired(time.Now()):
		return fault.Newf(fault.NotFound, "Cannot find token %q", t.AccessorID)
	case t.SecretID != "" && t.SecretID != old.SecretID:
		return fault.Newf(fault.Invalid, "Changing a token's SecretID is not permitted: create a new token")
	case t.Local != old.Local:
		return fault.Newf(fault.Invalid, "Cannot toggle local mode of %s: create a new token", t.AccessorID)
	case t.AuthMethod != "" && t.AuthMethod != old.AuthMethod:
		return fault.Newf(fault.Invalid, "Cannot change AuthMethod of %s: log in again for a new token", t.AccessorID)
	case ttl != 0, t.ExpirationTime != nil && (old.ExpirationTime == nil || !t.ExpirationTime.Equal(*old.ExpirationTime)):
		return fault.Newf(fault.Invalid, "Cannot change expiration time of %s: create a new token", t.AccessorID)
	}
	t.AccessorID, t.SecretID, t.AuthMethod = old.AccessorID, old.SecretID, old.AuthMethod
	t.CreateTime, t.ExpirationTime = old.CreateTime, old.ExpirationTime
	if m := now.Method(old.AuthMethod); m != nil && m.Type == acl.MethodOIDC {
		if cmp.Or(t.Name, old.Name) != old.Name {
			return fault.Newf(fault.Invalid, "the Name of token %s comes from the identity provider, and cannot be changed", t.AccessorID)
		}
		t.Name = old.Name
	}
	return nil
}

func (s *Ops) cloneToken(ctx context.Context, in *rpc.ACLTokenCloneRequest) (*rpc.ACLTokenReply, error) {
	old := s.Store.State().ACLs(nil).Token(in.Accessor)
	if (old == nil || !old.Local) && !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.ACLTokenClone, in)
	}
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	old = s.Store.State().ACLs(nil).Token(in.Accessor)
	switch {
	case old == nil || old.Expired(time.Now()):
		return nil, errNoSuchToken()
	case old.AccessorID == acl.AnonymousID:
		return nil, fault.Newf(fault.Invalid, "Cannot clone the anonymous token: create a token with the same policies")
	case old.AuthMethod != "":
		return nil, fault.Newf(fault.Invalid, "Cannot clone a token created from an auth method: log in again for another one")
	}
	t := *old
	t.AccessorID, t.SecretID = "", ""
	if in.Description != "" {
		t.Description = in.Description
	}
	if err := mint(&t); err != nil {
		return nil, err
	}
	if err := s.ApplyACLs(ctx, &fsm.ChangeACL{Tokens: []*acl.Token{&t}}); err != nil {
		return nil, err
	}
	return s.tokenReply(t.AccessorID)
}

func errNoSuchToken() error {
	return fault.Because(fault.UnknownAccessor, fault.Newf(fault.Denied, "token does not exist: ACL not found"))
}

func (s *Ops) deleteToken(ctx context.Context, in *rpc.ACLDeleteRequest) (*rpc.Empty, error) {
	if old := s.Store.State().ACLs(nil).Token(in.ID); (old == nil || !old.Local) && !s.IsPrimary() {
		out, err := backend.Forward(ctx, s.Backend, rpc.ACLTokenDelete, in)
		return out, s.suggestBlock(err)
	}
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	old := s.Store.State().ACLs(nil).Token(in.ID)
	switch {
	case !backend.IsUUID(in.ID):
		return nil, fault.Newf(fault.Invalid, "Accessor ID is missing or an invalid UUID: \"consul acl token list\" shows the IDs")
	case in.ID == acl.AnonymousID:
		return nil, fault.Newf(fault.Invalid, "Delete operation not permitted on the anonymous token")
	case old == nil:
		return nil, fault.Newf(fault.NotFound, "Cannot find token to delete")
	case old.SecretID == in.Token:
		return nil, fault.Newf(fault.Invalid,
			"Deletion of the request's authorization token is not permitted: send the request with another token")
	}
	return new(rpc.Empty), s.ApplyACLs(ctx, &fsm.ChangeACL{DeleteTokens: []string{old.AccessorID}})
}

// tokenReply reads a token back from the store after a write.
func (s *Ops) tokenReply(accessor string) (*rpc.ACLTokenReply, error) {
	now := s.Store.State().ACLs(nil)
	t := now.Token(accessor)
	if t == nil {
		return nil, fault.Newf(fault.Unknown,
			"the ACL token with AccessorID %s was written, but another request has deleted it since: "+
				"create it again if it is needed", accessor)
	}
	return &rpc.ACLTokenReply{Token: withLinkNames(t, now)}, nil
}

// withLinkNames returns a copy of t with up-to-date policy and role names, omitting links to
// deleted objects.
func withLinkNames(t *acl.Token, now state.ACLs) *acl.Token {
	c := *t
	c.Policies, c.Roles = policyLinks(t.Policies, now), roleLinks(t.Roles, now)
	return &c
}

func policyLinks(links []acl.Link, now state.ACLs) (out []acl.Link) {
	for _, l := range links {
		if p := now.FindPolicy(l.ID); p != nil {
			out = append(out, acl.Link{ID: p.ID, Name: p.Name})
		}
	}
	return out
}

func roleLinks(links []acl.Link, now state.ACLs) (out []acl.Link) {
	for _, l := range links {
		if r := now.FindRole(l.ID); r != nil {
			out = append(out, acl.Link{ID: r.ID, Name: r.Name})
		}
	}
	return out
}

func (s *Ops) token(ctx context.Context, in *rpc.ACLTokenGetRequest) (*rpc.ACLTokenReply, error) {
	if !s.Config.ACL.Enabled {
		return nil, fault.Newf(fault.Denied, aclDisabled)
	}
	if in.Accessor == "" {
		return s.ownToken(ctx, in)
	}
	out := new(rpc.ACLTokenReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		if len(in.Accessor) != 36 {
			return 0, fault.Newf(fault.Invalid, "failed acl token lookup: index error: UUID must be 36 characters")
		}
		now := s.Store.State().ACLs(ws)
		t := now.Token(in.Accessor)
		if t == nil || t.Expired(time.Now()) {
			return 0, errNoSuchToken()
		}
		hide := s.secretHider(in.Target)
		s.fillTokenReply(out, hide(withLinkNames(t, now)), in.Expanded, now)
		return now.TokenIndex(), nil
	})
}

// ownToken returns the request's own token. No permission is required.
func (s *Ops) ownToken(ctx context.Context, in *rpc.ACLTokenGetRequest) (*rpc.ACLTokenReply, error) {
	out := new(rpc.ACLTokenReply)
	return out, s.Watch(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		s.WatchRights(ws, in.Token)
		now := s.Store.State().ACLs(ws)
		b, err := s.Authenticate(ctx, in.Token)
		if err != nil || b.Token.AccessorID == acl.AnonymousID {
			return 0, errNoSuchToken()
		}
		s.fillTokenReply(out, withLinkNames(b.Token, now), in.Expanded, now)
		return now.TokenIndex(), nil
	})
}

func (s *Ops) fillTokenReply(out *rpc.ACLTokenReply, t *acl.Token, expanded bool, now state.ACLs) {
	out.Token, out.Expanded = t, nil
	if expanded {
		g := t.Grants(now)
		out.Expanded = &g
	}
}

// secretHider returns a function that hides the secret of a token unless the request's token
// has acl:write.
func (s *Ops) secretHider(t rpc.Target) func(*acl.Token) *acl.Token {
	err := s.authorize(t, acl.ACL, "", acl.Write)
	return func(t *acl.Token) *acl.Token {
		if err != nil {
			t.SecretID = backend.HiddenSecret
		}
		return t
	}
}

func (s *Ops) tokens(ctx context.Context, in *rpc.ACLTokenListRequest) (*rpc.ACLTokensReply, error) {
	if in.Copy != nil {
		return s.copyTokens(ctx, in)
	}
	out := new(rpc.ACLTokensReply)
	if in.ServiceName != "" && (in.Policy != "" || in.Role != "" || in.AuthMethod != "") {
		return nil, fault.Newf(fault.Invalid, "tokens: can only filter by one of servicename and the others (policy, role, authmethod)")
	}
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		now := s.Store.State().ACLs(ws)
		index, all := now.Tokens()
		hide, clock := s.secretHider(in.Target), time.Now()
		out.Tokens, out.More = nil, false
		size := 0
		for _, t := range all {
			if t.Expired(clock) || !in.Wants(t) {
				continue
			}
			if out.More = in.Paged && (len(out.Tokens) == rpc.TokenPage || size >= tokenPageBytes); out.More {
				break
			}
			out.Tokens = append(out.Tokens, hide(withLinkNames(t, now)))
			if in.Paged {
				size += tablecopy.Size(t)
			}
		}
		return index, nil
	})
}

// resolveLinks validates a token's or role's grants and fills in the ID and name of each linked
// policy and role.
func resolveLinks(policies, roles *[]acl.Link, services []acl.ServiceIdentity,
	nodes []acl.NodeIdentity, templated []acl.TemplatedPolicy, now state.ACLs) error {
	var all []acl.Link
	for _, l := range *policies {
		p := now.FindPolicy(l.ID)
		switch {
		case l.ID != "" && p == nil:
			return fault.Newf(fault.Invalid, "No such ACL policy with ID %q: \"consul acl policy list\" shows the IDs", l.ID)
		case l.ID == "":
			if p = now.PolicyNamed(l.Name); p == nil {
				return fault.Newf(fault.Invalid, "No such ACL policy with name %q", l.Name)
			}
		}
		all = append(all, acl.Link{ID: p.ID, Name: p.Name})
	}
	*policies, all = uniqueLinks(all), nil
	for _, l := range *roles {
		r := now.FindRole(l.ID)
		switch {
		case l.ID != "" && r == nil:
			return fault.Newf(fault.Invalid, "No such ACL role with ID %q: \"consul acl role list\" shows the IDs", l.ID)
		case l.ID == "":
			if r = now.RoleNamed(l.Name); r == nil {
				return fault.Newf(fault.Invalid, "No such ACL role with name %q", l.Name)
			}
		}
		all = append(all, acl.Link{ID: r.ID, Name: r.Name})
	}
	*roles = uniqueLinks(all)
	return validateIdentities(services, nodes, templated)
}

func validateIdentities(services []acl.ServiceIdentity, nodes []acl.NodeIdentity, templated []acl.TemplatedPolicy) error {
	var errs []error
	note := func(err error) {
		if err != nil && len(errs) < fault.MaxListed {
			errs = append(errs, err)
		}
	}
	for i := range services {
		note(services[i].Validate())
	}
	for i := range nodes {
		note(nodes[i].Validate())
	}
	for i := range templated {
		note(templated[i].Validate())
		if t, ok := acl.FindTemplate(templated[i].TemplateName); ok {
			templated[i].TemplateID = t.ID
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fault.With(fault.Invalid, err)
	}
	return nil
}

// uniqueLinks returns links without duplicate IDs, preserving their order.
func uniqueLinks(links []acl.Link) (out []acl.Link) {
	for _, l := range links {
		if !slices.ContainsFunc(out, func(o acl.Link) bool { return strings.EqualFold(o.ID, l.ID) }) {
			out = append(out, l)
		}
	}
	return out
}
