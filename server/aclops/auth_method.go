package aclops

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/store/fsm"
	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/go-uuid"
)

// methodName matches the permitted names of auth methods, as documented.
var methodName = regexp.MustCompile(`^[A-Za-z0-9\-_]{1,128}$`)

// setMethod creates or replaces an auth method.
func (o *loginOps) setMethod(ctx context.Context, in *rpc.ACLMethodSetRequest) (*rpc.ACLMethodReply, error) {
	if err := o.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	m := in.Set
	if err := o.prepareMethod(&m, in.Update); err != nil {
		return nil, err
	}
	if m.Type == acl.MethodOIDC && in.TokenNameFormat != "" {
		return nil, fault.Newf(fault.Invalid, "Invalid Auth Method: tokens of type oidc get the person's name: leave TokenNameFormat out")
	}
	m.Config = withoutEmptyLogout(m.Config)
	p, err := o.newVerifier(&m)
	if v, ok := p.(interface{ Reach(context.Context) error }); ok && err == nil {
		err = v.Reach(ctx)
	}
	if s, ok := p.(*signOn); ok && err == nil {
		err = o.refuseMixUp(ctx, m.Name, s)
	}
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "Invalid Auth Method: %w", err)
	}
	if err := o.applyLogin(ctx, &fsm.ChangeLogin{Method: &m}); err != nil {
		return nil, err
	}
	return &rpc.ACLMethodReply{Method: o.acls().Method(m.Name)}, nil
}

// withoutEmptyLogout returns a method's configuration without the keys for logging out at the provider, if they are empty. The official
// client always sends them.
func withoutEmptyLogout(config map[string]any) map[string]any {
	config = maps.Clone(config)
	maps.DeleteFunc(config, func(key string, value any) bool {
		list, isList := value.([]any)
		empty := value == nil || value == "" || (isList && len(list) == 0)
		return empty && (key == "OIDCLogoutURL" || key == "OIDCPostLogoutRedirectURIs")
	})
	return config
}

// prepareMethod validates m and, if the method already exists, fills in its stored type and name.
func (o *loginOps) prepareMethod(m *acl.AuthMethod, update bool) error {
	old := o.acls().Method(m.Name)
	switch {
	case m.Name == "":
		return fault.Newf(fault.Invalid, "Invalid Auth Method: no Name is set")
	case !methodName.MatchString(m.Name):
		return fault.Newf(fault.Invalid, "Invalid Auth Method: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
	case old != nil && m.Type == "" && update:
		m.Type = old.Type
	}
	switch {
	case old != nil && m.Type != old.Type:
		return fault.Newf(fault.Invalid,
			"Invalid Auth Method: changing the type is not permitted: it is %q; create a new auth method", old.Type)
	case update && old == nil:
		return fault.Newf(fault.NotFound, "Requested auth method does not exist: ACL not found")
	case m.Type == acl.MethodJWT, m.Type == acl.MethodKubernetes:
	case m.Type == acl.MethodAWS:
		return fault.Newf(fault.Invalid,
			"Invalid Auth Method: type \"aws-iam\" is not part of this version: "+
				"use \"jwt\" or \"kubernetes\" with the tokens of service accounts")
	case m.Type == acl.MethodOIDC:
		if err := o.admitOIDC(); err != nil {
			return err
		}
	default:
		return fault.Newf(fault.Invalid, "Invalid Auth Method: Type should be one of: [jwt kubernetes oidc]")
	}
	switch {
	case m.MaxTokenTTL != 0 && (m.MaxTokenTTL < shortestToken || m.MaxTokenTTL > longestToken):
		return fault.Newf(fault.Invalid, "MaxTokenTTL %s must be between %s and %s", m.MaxTokenTTL, shortestToken, longestToken)
	case !slices.Contains([]string{"", acl.LocalTokens, acl.GlobalTokens}, m.TokenLocality):
		return fault.Newf(fault.Invalid, "Invalid Auth Method: TokenLocality should be one of 'local' or 'global'")
	case m.TokenLocality == acl.GlobalTokens && o.Primary() != o.Config.Datacenter:
		return fault.Newf(fault.Invalid, "Invalid Auth Method: TokenLocality 'global' can only be used in the primary datacenter")
	}
	if old != nil {
		m.Name = old.Name // keep the spelling that tokens and rules use
	}
	return nil
}

// deleteMethod deletes an auth method with its binding rules and tokens. A secondary datacenter keeps its copies of global tokens,
// which belong to the primary.
func (o *loginOps) deleteMethod(ctx context.Context, in *rpc.ACLDeleteRequest) (*rpc.ACLMethodDeleteReply, error) {
	if err := o.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	m := o.acls().Method(in.ID)
	if m == nil {
		return nil, fault.Newf(fault.NotFound, "Requested auth method does not exist: ACL not found")
	}
	out, change := new(rpc.ACLMethodDeleteReply), &fsm.ChangeLogin{DeleteMethod: in.ID}
	if !o.IsPrimary() {
		change.KeepGlobal = true
		if m.TokenLocality == acl.GlobalTokens {
			out.Warnings.Addf("the global tokens of auth method %s stay valid, because %s is the primary datacenter now: "+
				`delete them there, where "consul acl token list" shows the method of each`, m.Name, o.Primary())
		}
	}
	return out, o.applyLogin(ctx, change)
}

// method returns an auth method by name.
func (o *loginOps) method(ctx context.Context, in *rpc.ACLGetRequest) (*rpc.ACLMethodReply, error) {
	out := new(rpc.ACLMethodReply)
	return out, o.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		acls := o.Store.State().ACLs(ws)
		index, _ := acls.Methods()
		if out.Method = acls.Method(in.Name); out.Method == nil {
			return 0, fault.Newf(fault.NotFound, "Requested auth method does not exist: ACL not found")
		}
		out.Method = o.shownTo(in.Target, out.Method)
		return index, nil
	})
}

func (o *loginOps) methods(ctx context.Context, in *rpc.ACLListRequest) (*rpc.ACLMethodsReply, error) {
	out := new(rpc.ACLMethodsReply)
	return out, o.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (index uint64, _ error) {
		index, all := o.Store.State().ACLs(ws).Methods()
		out.Methods = slices.Clone(all)
		for i, m := range all {
			out.Methods[i] = o.shownTo(in.Target, m)
		}
		return index, nil
	})
}

// shownTo hides the client secret of a method unless the request's token has acl:write.
func (o *loginOps) shownTo(t rpc.Target, m *acl.AuthMethod) *acl.AuthMethod {
	if o.authorize(t, acl.ACL, "", acl.Write) != nil {
		return m.Redacted()
	}
	return m
}

// setBinding creates or replaces a binding rule.
func (o *loginOps) setBinding(ctx context.Context, in *rpc.ACLBindingSetRequest) (*rpc.ACLBindingReply, error) {
	if err := o.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	b := in.Set
	if err := o.prepareBinding(&b, in.Restore); err != nil {
		return nil, err
	}
	if err := o.applyLogin(ctx, &fsm.ChangeLogin{Binding: &b}); err != nil {
		return nil, err
	}
	return &rpc.ACLBindingReply{Rule: o.acls().Binding(b.ID)}, nil
}

// prepareBinding validates b and assigns an ID if the rule is new.
func (o *loginOps) prepareBinding(b *acl.BindingRule, restore bool) error {
	acls := o.acls()
	old := acls.Binding(b.ID)
	if b.ID != "" && (old != nil || !backend.Restorable(b.ID, restore)) {
		switch {
		case old == nil:
			return fault.Newf(fault.NotFound, "cannot find binding rule %s to update: \"consul acl binding-rule list\" shows the IDs", b.ID)
		case b.AuthMethod == "":
			b.AuthMethod = old.AuthMethod
		case !strings.EqualFold(b.AuthMethod, old.AuthMethod):
			return fault.Newf(fault.Invalid, "the AuthMethod field of a Binding Rule is immutable: create a new rule")
		}
		b.ID = old.ID
	}
	if b.AuthMethod == "" {
		return fault.Newf(fault.Invalid, "Invalid Binding Rule: no AuthMethod is set")
	}
	m := acls.Method(b.AuthMethod)
	if m == nil {
		return fault.Newf(fault.Invalid, "cannot find auth method with name %q", b.AuthMethod)
	}
	j, err := o.verifierOf(m)
	if err != nil {
		return err
	}
	b.AuthMethod = m.Name
	if err := b.Validate(j.Sample()); err != nil {
		return fault.With(fault.Invalid, err)
	}
	if isNew := old == nil || old.Selector != b.Selector; isNew && !restore {
		if err := b.CheckSelector(j.Sample()); err != nil {
			return fault.With(fault.Invalid, err)
		}
	}
	if b.ID == "" {
		if b.ID, err = uuid.GenerateUUID(); err != nil {
			return fault.Newf(fault.Unavailable, "could not generate the ID of a binding rule: %w", err)
		}
	}
	return nil
}

func (o *loginOps) deleteBinding(ctx context.Context, in *rpc.ACLDeleteRequest) (*rpc.Empty, error) {
	if err := o.authorizeChange(ctx, in.Target); err != nil {
		return nil, err
	}
	if o.acls().Binding(in.ID) == nil {
		return nil, fault.Newf(fault.NotFound, "Requested binding rule does not exist: ACL not found")
	}
	return new(rpc.Empty), o.applyLogin(ctx, &fsm.ChangeLogin{DeleteBinding: in.ID})
}

// binding returns a binding rule by ID.
func (o *loginOps) binding(ctx context.Context, in *rpc.ACLGetRequest) (*rpc.ACLBindingReply, error) {
	out := new(rpc.ACLBindingReply)
	return out, o.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (uint64, error) {
		acls := o.Store.State().ACLs(ws)
		index, _ := acls.Bindings("")
		if out.Rule = acls.Binding(in.ID); out.Rule == nil {
			return 0, fault.Newf(fault.NotFound, "Requested binding rule does not exist: ACL not found")
		}
		return index, nil
	})
}

// bindings returns an auth method's binding rules, or all rules if no method is given.
func (o *loginOps) bindings(ctx context.Context, in *rpc.ACLBindingListRequest) (*rpc.ACLBindingsReply, error) {
	out := new(rpc.ACLBindingsReply)
	return out, o.readACLs(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet) (index uint64, _ error) {
		index, out.Rules = o.Store.State().ACLs(ws).Bindings(in.AuthMethod)
		return index, nil
	})
}
