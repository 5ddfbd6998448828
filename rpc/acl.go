package rpc

import (
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/warning"
)

// Operations on tokens, policies and roles.
var (
	ACLBootstrap    = Method[ACLBootstrapRequest, ACLTokenReply]{Name: "ACL.Bootstrap", Where: ByHandler}
	ACLResolve      = Method[ACLResolveRequest, ACLResolveReply]{Name: "ACL.Resolve", Idempotent: true}
	ACLLacks        = Method[ACLLacksRequest, ACLLacksReply]{Name: "ACL.Lacks", Idempotent: true}
	ACLReplication  = Method[ACLReplicationRequest, ACLReplicationReply]{Name: "ACL.Replication", Idempotent: true}
	ACLPermitted    = Method[ACLPermittedRequest, Empty]{Name: "ACL.Permitted", Idempotent: true}
	ACLTokenSet     = Method[ACLTokenSetRequest, ACLTokenReply]{Name: "ACL.TokenSet", Where: ByHandler}
	ACLTokenClone   = Method[ACLTokenCloneRequest, ACLTokenReply]{Name: "ACL.TokenClone", Where: ByHandler}
	ACLTokenDelete  = Method[ACLDeleteRequest, Empty]{Name: "ACL.TokenDelete", Where: ByHandler}
	ACLTokenGet     = Method[ACLTokenGetRequest, ACLTokenReply]{Name: "ACL.TokenGet", Idempotent: true}
	ACLTokenList    = Method[ACLTokenListRequest, ACLTokensReply]{Name: "ACL.TokenList", Idempotent: true}
	ACLPolicySet    = Method[ACLPolicySetRequest, ACLPolicyReply]{Name: "ACL.PolicySet", Where: InPrimary}
	ACLPolicyDelete = Method[ACLDeleteRequest, Empty]{Name: "ACL.PolicyDelete", Where: InPrimary}
	ACLPolicyGet    = Method[ACLGetRequest, ACLPolicyReply]{Name: "ACL.PolicyGet", Idempotent: true}
	ACLPolicyList   = Method[ACLListRequest, ACLPoliciesReply]{Name: "ACL.PolicyList", Idempotent: true}
	ACLRoleSet      = Method[ACLRoleSetRequest, ACLRoleReply]{Name: "ACL.RoleSet", Where: InPrimary}
	ACLRoleDelete   = Method[ACLDeleteRequest, Empty]{Name: "ACL.RoleDelete", Where: InPrimary}
	ACLRoleGet      = Method[ACLGetRequest, ACLRoleReply]{Name: "ACL.RoleGet", Idempotent: true}
	ACLRoleList     = Method[ACLListRequest, ACLRolesReply]{Name: "ACL.RoleList", Idempotent: true}
)

// ACLWrite is embedded in every request that modifies ACLs. The primary datacenter handles all
// such writes, except for writes to local tokens.
type ACLWrite struct {
	Target
	ForwardFlag
	// Restore lets a policy, role or binding rule be created under the ID that the request gives.
	Restore bool `cbor:",omitempty"`
}

// ACLBootstrapRequest creates the first token.
type ACLBootstrapRequest struct {
	ACLWrite
	Secret string // optional secret ID for the new token
}

// ACLResolveRequest asks for the policies of Target.Token. Knowing the secret is the only
// authorization required.
type ACLResolveRequest struct {
	Target
	// FromRemote is set if the request comes from a remote datacenter, where local tokens are not valid.
	FromRemote bool `cbor:"Abroad"` // the name that earlier releases send
	// OfServer is set by a branch if a server of its hub has subscribed with the alias in Token. A hub of 0.8.0 ignores it.
	OfServer bool `cbor:",omitempty"`
	// Cached is set if the agent has a copy of the token. A server of 0.8.0 ignores it.
	Cached *acl.Cached `cbor:",omitempty"`
}

// ACLResolveReply carries a token's accessor ID, expiry and policies.
type ACLResolveReply struct{ acl.Resolution }

// ACLLacksRequest asks which of the given permissions Target.Token lacks.
type ACLLacksRequest struct {
	ReadOptions
	Permissions []acl.Permission
}

// ACLLacksReply lists the requested permissions that the token lacks.
type ACLLacksReply struct {
	ReadMeta
	Permissions []acl.Permission
}

// ACLReplicationRequest asks for the status of ACL replication from the primary datacenter.
type ACLReplicationRequest struct{ Target }

// ACLReplicationReply reports the leader's ACL replication status.
type ACLReplicationReply struct {
	Enabled, Running                                           bool
	SourceDatacenter, ReplicationType                          string
	ReplicatedIndex, ReplicatedRoleIndex, ReplicatedTokenIndex uint64
	LastSuccess, LastError                                     time.Time
	LastErrorMessage                                           string
	// ZonesPending reports that this leader of a secondary datacenter has not replicated the DNS zones since its start. It is for
	// client agents, which may have no other right.
	ZonesPending bool `cbor:",omitempty" json:"-"`
}

// ACLPermittedRequest asks whether Target.Token has the given permission.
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
	TTL    time.Duration // time until the token expires; 0 uses Set.ExpirationTime
	Update bool
}

// ACLTokenCloneRequest creates a copy of a token.
type ACLTokenCloneRequest struct {
	ACLWrite
	Accessor    string
	Description string // "" keeps the original's description
}

// ACLDeleteRequest deletes an object. ID is the accessor ID of a token, the name of an auth
// method, or the ID of another object.
type ACLDeleteRequest struct {
	ACLWrite
	ID string
}

// ACLGetRequest asks for an ACL object, such as a policy or role, by ID or, if ID is empty, by name.
type ACLGetRequest struct {
	ReadOptions
	ID, Name string
}

// ACLListRequest asks for all policies, roles or auth methods.
type ACLListRequest struct {
	ReadOptions
	Policy string       // when listing roles, return only roles linked to this policy
	Copy   *CopyRequest `cbor:",omitempty"`
}

// ACLTokenGetRequest looks up a token by accessor ID.
type ACLTokenGetRequest struct {
	ReadOptions
	Accessor string // "" means the request's own token
	Expanded bool   // include its policies and roles
}

// ACLTokenReply carries a token and, if requested, its expanded policies and roles.
type ACLTokenReply struct {
	ReadMeta
	Token    *acl.Token
	Expanded *acl.Grants
}

// ACLTokenListRequest asks for the tokens that match all fields that are set.
type ACLTokenListRequest struct {
	ReadOptions
	Policy, Role            string // ID of a linked policy or role
	AuthMethod, ServiceName string
	Global                  bool // only tokens that are valid in all datacenters
	// Paged lets the server end the reply after TokenPage tokens, or fewer large ones; see ReadMoreTokens.
	Paged bool         `cbor:",omitempty"`
	After string       `cbor:",omitempty"` // only tokens with a greater accessor ID
	Copy  *CopyRequest `cbor:",omitempty"`
}

// Wants reports whether t matches the request's filters.
func (r *ACLTokenListRequest) Wants(t *acl.Token) bool {
	named := func(id string, links []acl.Link) bool {
		return id == "" || slices.ContainsFunc(links, func(l acl.Link) bool { return strings.EqualFold(l.ID, id) })
	}
	ofService := func(s acl.ServiceIdentity) bool { return s.ServiceName == r.ServiceName }
	switch {
	case r.Global && t.Local, r.After != "" && strings.ToLower(t.AccessorID) <= r.After:
		return false
	case r.AuthMethod != "" && t.AuthMethod != r.AuthMethod:
		return false
	case r.ServiceName != "" && !slices.ContainsFunc(t.ServiceIdentities, ofService):
		return false
	}
	return named(r.Policy, t.Policies) && named(r.Role, t.Roles)
}

// ACLTokensReply lists tokens, sorted by accessor ID.
type ACLTokensReply struct {
	ReadMeta
	Tokens []*acl.Token
	More   bool       `cbor:",omitempty"` // the reply to a Paged request is incomplete
	Copy   *CopyReply `cbor:",omitempty" json:"-"`
}

// ACLPolicySetRequest creates a policy or replaces the policy with the same ID.
type ACLPolicySetRequest struct {
	ACLWrite
	Set acl.Policy
}

type ACLPolicyReply struct {
	ReadMeta
	Policy   *acl.Policy
	Warnings warning.List `cbor:",omitempty"` // about a policy that was written
}

// ACLPoliciesReply lists policies, sorted by ID.
type ACLPoliciesReply struct {
	ReadMeta
	Policies []*acl.Policy
	Copy     *CopyReply `cbor:",omitempty" json:"-"`
}

// ACLRoleSetRequest creates a role or replaces the role with the same ID.
type ACLRoleSetRequest struct {
	ACLWrite
	Set acl.Role
}

type ACLRoleReply struct {
	ReadMeta
	Role *acl.Role
}

// ACLRolesReply lists roles, sorted by ID.
type ACLRolesReply struct {
	ReadMeta
	Roles []*acl.Role
	Copy  *CopyReply `cbor:",omitempty" json:"-"`
}
