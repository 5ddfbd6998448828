package rpc

import (
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
)

// Operations on tokens, policies and roles.
var (
	ACLBootstrap    = Method[ACLBootstrapRequest, ACLTokenReply]{Name: "ACL.Bootstrap"}
	ACLResolve      = Method[ACLResolveRequest, ACLResolveReply]{Name: "ACL.Resolve", Idempotent: true}
	ACLLacks        = Method[ACLLacksRequest, ACLLacksReply]{Name: "ACL.Lacks", Idempotent: true}
	ACLReplication  = Method[ACLReplicationRequest, ACLReplicationReply]{Name: "ACL.Replication", Idempotent: true}
	ACLPermitted    = Method[ACLPermittedRequest, Empty]{Name: "ACL.Permitted", Idempotent: true}
	ACLTokenSet     = Method[ACLTokenSetRequest, ACLTokenReply]{Name: "ACL.TokenSet"}
	ACLTokenClone   = Method[ACLTokenCloneRequest, ACLTokenReply]{Name: "ACL.TokenClone"}
	ACLTokenDelete  = Method[ACLDeleteRequest, Empty]{Name: "ACL.TokenDelete"}
	ACLTokenGet     = Method[ACLTokenGetRequest, ACLTokenReply]{Name: "ACL.TokenGet", Idempotent: true}
	ACLTokenList    = Method[ACLTokenListRequest, ACLTokensReply]{Name: "ACL.TokenList", Idempotent: true}
	ACLPolicySet    = Method[ACLPolicySetRequest, ACLPolicyReply]{Name: "ACL.PolicySet"}
	ACLPolicyDelete = Method[ACLDeleteRequest, Empty]{Name: "ACL.PolicyDelete"}
	ACLPolicyGet    = Method[ACLGetRequest, ACLPolicyReply]{Name: "ACL.PolicyGet", Idempotent: true}
	ACLPolicyList   = Method[ACLListRequest, ACLPoliciesReply]{Name: "ACL.PolicyList", Idempotent: true}
	ACLRoleSet      = Method[ACLRoleSetRequest, ACLRoleReply]{Name: "ACL.RoleSet"}
	ACLRoleDelete   = Method[ACLDeleteRequest, Empty]{Name: "ACL.RoleDelete"}
	ACLRoleGet      = Method[ACLGetRequest, ACLRoleReply]{Name: "ACL.RoleGet", Idempotent: true}
	ACLRoleList     = Method[ACLListRequest, ACLRolesReply]{Name: "ACL.RoleList", Idempotent: true}
)

// ACLWrite is part of every change of ACLs. All changes but those of local tokens are performed
// by the primary datacenter.
type ACLWrite struct {
	Target
	// Forwarded is set by a datacenter that considers the receiver the primary.
	Forwarded bool
}

// ACLBootstrapRequest creates the first token.
type ACLBootstrapRequest struct {
	ACLWrite
	Secret string // of that token; optional
}

// ACLResolveRequest asks for the rules of the target's token. The token itself is the
// permission for it.
type ACLResolveRequest struct {
	Target
	// Abroad is set by another datacenter, where local tokens are not valid.
	Abroad bool
}

// ACLResolveReply has the rules of a token.
type ACLResolveReply struct{ acl.Resolved }

// ACLLacksRequest asks which permissions the target's token does not have.
type ACLLacksRequest struct {
	ReadOptions
	Permissions []acl.Permission
}

// ACLLacksReply has the permissions that a token lacks.
type ACLLacksReply struct {
	ReadMeta
	Permissions []acl.Permission
}

// ACLReplicationRequest asks for the status of the replication from the primary datacenter.
type ACLReplicationRequest struct{ Target }

// ACLReplicationReply is the status of the replication on the leader.
type ACLReplicationReply struct {
	Enabled, Running                                           bool
	SourceDatacenter, ReplicationType                          string
	ReplicatedIndex, ReplicatedRoleIndex, ReplicatedTokenIndex uint64
	LastSuccess, LastError                                     time.Time
	LastErrorMessage                                           string
}

// ACLPermittedRequest asks whether the target's token has a permission.
type ACLPermittedRequest struct {
	Target
	Resource acl.Resource
	Name     string
	Access   acl.Access
}

// ACLTokenSetRequest creates a token or, with Update, replaces one.
type ACLTokenSetRequest struct {
	ACLWrite
	Set    acl.Token
	TTL    time.Duration // time until it expires; 0 means as in Set
	Update bool
}

// ACLTokenCloneRequest creates a copy of a token.
type ACLTokenCloneRequest struct {
	ACLWrite
	Accessor    string
	Description string // "" keeps that of the original
}

// ACLDeleteRequest deletes an object. ID is the accessor ID of a token, the name of an auth
// method, or the ID of another object.
type ACLDeleteRequest struct {
	ACLWrite
	ID string
}

// ACLGetRequest asks for a policy or role, by ID or else by name.
type ACLGetRequest struct {
	ReadOptions
	ID, Name string
}

// ACLListRequest asks for all policies, or roles.
type ACLListRequest struct {
	ReadOptions
	Policy string // for roles only: those linked to this policy
}

// ACLTokenGetRequest asks for a token.
type ACLTokenGetRequest struct {
	ReadOptions
	Accessor string // "" means the token of the request
	Expanded bool   // include its policies and roles
}

// ACLTokenReply has a token.
type ACLTokenReply struct {
	ReadMeta
	Token    *acl.Token
	Expanded *acl.Grants
}

// ACLTokenListRequest asks for the tokens that match all fields that are set.
type ACLTokenListRequest struct {
	ReadOptions
	Policy, Role            string // IDs
	AuthMethod, ServiceName string
	Global                  bool // only tokens that are valid in all datacenters
}

// Wants reports whether a token matches.
func (r *ACLTokenListRequest) Wants(t *acl.Token) bool {
	named := func(id string, links []acl.Link) bool {
		return id == "" || slices.ContainsFunc(links, func(l acl.Link) bool { return strings.EqualFold(l.ID, id) })
	}
	return !(r.Global && t.Local) && named(r.Policy, t.Policies) && named(r.Role, t.Roles) &&
		(r.AuthMethod == "" || t.AuthMethod == r.AuthMethod) &&
		(r.ServiceName == "" || slices.ContainsFunc(t.ServiceIdentities, func(s acl.ServiceIdentity) bool { return s.ServiceName == r.ServiceName }))
}

// ACLTokensReply has tokens, sorted by accessor ID.
type ACLTokensReply struct {
	ReadMeta
	Tokens []*acl.Token
}

// ACLPolicySetRequest creates a policy, or replaces the one with its ID.
type ACLPolicySetRequest struct {
	ACLWrite
	Set acl.Policy
}

// ACLPolicyReply has a policy.
type ACLPolicyReply struct {
	ReadMeta
	Policy *acl.Policy
}

// ACLPoliciesReply has policies, sorted by ID.
type ACLPoliciesReply struct {
	ReadMeta
	Policies []*acl.Policy
}

// ACLRoleSetRequest creates a role, or replaces the one with its ID.
type ACLRoleSetRequest struct {
	ACLWrite
	Set acl.Role
}

// ACLRoleReply has a role.
type ACLRoleReply struct {
	ReadMeta
	Role *acl.Role
}

// ACLRolesReply has roles, sorted by ID.
type ACLRolesReply struct {
	ReadMeta
	Roles []*acl.Role
}
