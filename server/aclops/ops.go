// Package aclops serves tokens, policies, roles, logins and blocked tokens.
package aclops

import (
	"context"
	"net"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/replication"
)

// Ops implements the RPC handlers and the leader tasks for ACLs.
type Ops struct {
	*backend.Backend
	deps Deps
}

type Deps struct {
	Replicator *replication.Replicator
	Primary    *acl.Resolver                                            // for tokens that are not replicated; nil if ACLs are disabled
	Dial       func(ctx context.Context, addr string) (net.Conn, error) // reaches identity providers
}

// New returns an Ops, and registers its handlers with b.
func New(b *backend.Backend, deps Deps) *Ops {
	s := &Ops{Backend: b, deps: deps}
	backend.Handle(b, rpc.ACLBootstrap, s.bootstrap)
	backend.Handle(b, rpc.ACLResolve, s.resolve)
	backend.Handle(b, rpc.ACLLacks, s.lacks)
	backend.Handle(b, rpc.ACLPermitted, s.permitted)
	backend.Handle(b, rpc.ACLTokenSet, s.setToken)
	backend.Handle(b, rpc.ACLTokenClone, s.cloneToken)
	backend.Handle(b, rpc.ACLTokenDelete, s.deleteToken)
	backend.Handle(b, rpc.ACLTokenGet, s.token)
	backend.Handle(b, rpc.ACLTokenList, s.tokens)
	backend.Handle(b, rpc.ACLPolicySet, s.setPolicy)
	backend.Handle(b, rpc.ACLPolicyDelete, s.deletePolicy)
	backend.Handle(b, rpc.ACLPolicyGet, s.policy)
	backend.Handle(b, rpc.ACLPolicyList, s.policies)
	backend.Handle(b, rpc.ACLRoleSet, s.setRole)
	backend.Handle(b, rpc.ACLRoleDelete, s.deleteRole)
	backend.Handle(b, rpc.ACLRoleGet, s.role)
	backend.Handle(b, rpc.ACLRoleList, s.roles)
	handleBlocks(s)
	l := &loginOps{Ops: s, verifiers: map[string]cachedVerifier{}}
	backend.Handle(b, rpc.ACLMethodSet, l.setMethod)
	backend.Handle(b, rpc.ACLMethodDelete, l.deleteMethod)
	backend.Handle(b, rpc.ACLMethodGet, l.method)
	backend.Handle(b, rpc.ACLMethodList, l.methods)
	backend.Handle(b, rpc.ACLBindingSet, l.setBinding)
	backend.Handle(b, rpc.ACLBindingDelete, l.deleteBinding)
	backend.Handle(b, rpc.ACLBindingGet, l.binding)
	backend.Handle(b, rpc.ACLBindingList, l.bindings)
	backend.Handle(b, rpc.ACLLogin, l.login)
	backend.Handle(b, rpc.ACLLogout, l.logout)
	backend.Handle(b, rpc.OIDCOffers, l.offers)
	backend.Handle(b, rpc.OIDCBegin, l.begin)
	backend.Handle(b, rpc.OIDCFinish, l.finish)
	return s
}
