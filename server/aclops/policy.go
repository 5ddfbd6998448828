package aclops

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
	"github.com/hashicorp/go-memdb"
)

// Patterns for valid policy and role names, as documented.
var (
	policyName = regexp.MustCompile(`^[A-Za-z0-9\-_]{1,128}(/[A-Za-z0-9\-_]{1,128})?$`)
	roleName   = regexp.MustCompile(`^[A-Za-z0-9\-_]{1,256}$`)
)

func (s *Ops) setPolicy(ctx context.Context, in *rpc.ACLPolicySetRequest) (*rpc.ACLPolicyReply, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	p := in.Set
	if err := s.preparePolicy(&p, in.Restore); err != nil {
		return nil, err
	}
	warnings, err := s.admitRules(ctx, &p)
	if err != nil {
		return nil, err
	}
	p.Seal()
	if err := s.ApplyACLs(ctx, &fsm.ChangeACL{Policies: []*acl.Policy{&p}}); err != nil {
		return nil, err
	}
	return &rpc.ACLPolicyReply{Policy: s.Store.State().ACLs(nil).FindPolicy(p.ID), Warnings: warnings}, nil
}

// admitRules parses the rules of p. It returns warnings for the parts of the rules that have no effect.
func (s *Ops) admitRules(ctx context.Context, p *acl.Policy) (warnings warning.List, err error) {
	const parsing = 32 // the size that one byte of rules counts as
	var rules *acl.Rules
	if err := cpu.Run(ctx, len(p.Rules)*parsing, func() { rules, err = acl.Parse(p.Rules) }); err != nil {
		return nil, err
	}
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Failed to parse ACL rules: %w", err)
	}
	for _, w := range append(rules.Warnings, rules.Doubtful()...) {
		warnings.Addf("policy %q: %s", p.Name, w)
	}
	return warnings, nil
}

// preparePolicy validates p, except for its rules, and assigns an ID if the policy is new.
func (s *Ops) preparePolicy(p *acl.Policy, restore bool) error {
	now := s.Store.State().ACLs(nil)
	old := now.FindPolicy(p.ID)
	switch {
	case p.Name == "":
		return fault.Newf(fault.Invalid, "Invalid Policy: no Name is set")
	case !policyName.MatchString(p.Name):
		return fault.Newf(fault.Invalid,
			"Invalid Policy: invalid Name. Only alphanumeric characters, a single '/', '-' and '_' are allowed")
	case p.ID != "" && old == nil && (!backend.Restorable(p.ID, restore) || acl.IsBuiltin(p.ID)):
		return fault.Newf(fault.Invalid, "cannot find policy %s to update: \"consul acl policy list\" shows the IDs", p.ID)
	case strings.HasPrefix(p.Name, "builtin/") && (old == nil || old.Name != p.Name):
		return fault.Newf(fault.Invalid,
			"Invalid Policy: names that begin with \"builtin/\" are reserved for builtin policies; choose another")
	case acl.IsBuiltin(p.ID) && (p.Rules != old.Rules || len(p.Datacenters) > 0):
		return fault.Newf(fault.Invalid,
			"Changing the Rules or Datacenters of the builtin %s policy is not permitted: create a policy of your own", old.Name)
	}
	if other := now.PolicyNamed(p.Name); other != nil && !strings.EqualFold(other.ID, p.ID) {
		return fault.Newf(fault.Conflict, "Invalid Policy: A Policy with Name %q already exists", p.Name)
	}
	if old != nil {
		p.ID = old.ID
	}
	if p.ID != "" {
		return nil
	}
	var err error
	p.ID, err = uuid4()
	return err
}

func (s *Ops) deletePolicy(ctx context.Context, in *rpc.ACLDeleteRequest) (*rpc.Empty, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	old := s.Store.State().ACLs(nil).FindPolicy(in.ID)
	switch {
	case old == nil:
		return nil, fault.Newf(fault.NotFound, "Cannot find policy to delete")
	case acl.IsBuiltin(old.ID):
		return nil, fault.Newf(fault.Invalid, "Delete operation not permitted on the builtin %s policy", old.Name)
	}
	return new(rpc.Empty), s.ApplyACLs(ctx, &fsm.ChangeACL{DeletePolicies: []string{old.ID}})
}

func (s *Ops) policy(ctx context.Context, in *rpc.ACLGetRequest) (*rpc.ACLPolicyReply, error) {
	out := new(rpc.ACLPolicyReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		now := s.Store.State().ACLs(ws)
		index, _ := now.Policies()
		if in.ID != "" {
			out.Policy = now.FindPolicy(in.ID)
		} else {
			out.Policy = now.PolicyNamed(in.Name)
		}
		if out.Policy == nil {
			return 0, fault.Newf(fault.NotFound, "Requested policy does not exist: ACL not found")
		}
		return index, nil
	})
}

func (s *Ops) policies(ctx context.Context, in *rpc.ACLListRequest) (*rpc.ACLPoliciesReply, error) {
	if in.Copy != nil {
		return s.copyPolicies(ctx, in)
	}
	out := new(rpc.ACLPoliciesReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (index uint64, _ error) {
		index, out.Policies = s.Store.State().ACLs(ws).Policies()
		return index, nil
	})
}

func (s *Ops) setRole(ctx context.Context, in *rpc.ACLRoleSetRequest) (*rpc.ACLRoleReply, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	r := in.Set
	if err := s.prepareRole(&r, in.Restore); err != nil {
		return nil, err
	}
	r.Seal()
	if err := s.ApplyACLs(ctx, &fsm.ChangeACL{Roles: []*acl.Role{&r}}); err != nil {
		return nil, err
	}
	now := s.Store.State().ACLs(nil)
	written := now.FindRole(r.ID)
	if written == nil {
		return nil, fault.Newf(fault.Unknown,
			"the ACL role %s was written, but another request has deleted it since: create it again if it is needed", r.ID)
	}
	return &rpc.ACLRoleReply{Role: withPolicyNames(written, now)}, nil
}

// prepareRole validates r and assigns an ID if the role is new.
func (s *Ops) prepareRole(r *acl.Role, restore bool) error {
	now := s.Store.State().ACLs(nil)
	old := now.FindRole(r.ID)
	switch {
	case r.Name == "":
		return fault.Newf(fault.Invalid, "Invalid Role: no Name is set")
	case !roleName.MatchString(r.Name):
		return fault.Newf(fault.Invalid, "Invalid Role: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
	case r.ID != "" && old == nil && !backend.Restorable(r.ID, restore):
		return fault.Newf(fault.Invalid, "cannot find role %s to update: \"consul acl role list\" shows the IDs", r.ID)
	}
	if other := now.RoleNamed(r.Name); other != nil && !strings.EqualFold(other.ID, r.ID) {
		return fault.Newf(fault.Conflict, "Invalid Role: A Role with Name %q already exists", r.Name)
	}
	if err := resolveLinks(&r.Policies, new([]acl.Link), r.ServiceIdentities, r.NodeIdentities, r.TemplatedPolicies, now); err != nil {
		return err
	}
	if old != nil {
		r.ID = old.ID
	}
	if r.ID != "" {
		return nil
	}
	var err error
	r.ID, err = uuid4()
	return err
}

func (s *Ops) deleteRole(ctx context.Context, in *rpc.ACLDeleteRequest) (*rpc.Empty, error) {
	if err := s.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	old := s.Store.State().ACLs(nil).FindRole(in.ID)
	if old == nil {
		return nil, fault.Newf(fault.NotFound, "Cannot find role to delete")
	}
	return new(rpc.Empty), s.ApplyACLs(ctx, &fsm.ChangeACL{DeleteRoles: []string{old.ID}})
}

func (s *Ops) role(ctx context.Context, in *rpc.ACLGetRequest) (*rpc.ACLRoleReply, error) {
	out := new(rpc.ACLRoleReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		now := s.Store.State().ACLs(ws)
		index, _ := now.Roles()
		role := now.FindRole(in.ID)
		if in.ID == "" {
			role = now.RoleNamed(in.Name)
		}
		if role == nil {
			return 0, fault.Newf(fault.NotFound, "Requested role does not exist: ACL not found")
		}
		shown := *role
		shown.Policies = policyLinks(role.Policies, now)
		out.Role = &shown
		return index, nil
	})
}

func (s *Ops) roles(ctx context.Context, in *rpc.ACLListRequest) (*rpc.ACLRolesReply, error) {
	if in.Copy != nil {
		return s.copyRoles(ctx, in)
	}
	out := new(rpc.ACLRolesReply)
	return out, s.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		now := s.Store.State().ACLs(ws)
		index, all := now.Roles()
		out.Roles = nil
		for _, r := range all {
			shown := withPolicyNames(r, now)
			if in.Policy == "" || slices.ContainsFunc(shown.Policies, func(l acl.Link) bool { return strings.EqualFold(l.ID, in.Policy) }) {
				out.Roles = append(out.Roles, shown)
			}
		}
		return index, nil
	})
}
