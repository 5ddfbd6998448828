package server

import (
	"context"
	"regexp"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"github.com/hashicorp/go-memdb"
)

// ACL configures access control.
type ACL struct {
	Enabled      bool
	DefaultAllow bool // initial default policy; SetDefault changes it
	// WouldDeny is optional. It is called for permissions granted only because of DefaultAllow.
	WouldDeny     func(ctx context.Context, accessor string, p acl.Permission)
	KeyListPolicy bool   // listing keys needs the "list" permission
	DownPolicy    string // for display only
	// InitialManagement is the secret of a management token to create; optional.
	InitialManagement string
	// TokenReplication makes a secondary datacenter replicate the primary's global tokens.
	TokenReplication bool
	// ReplicationToken returns the token used for replication requests to the primary.
	ReplicationToken func() string
	// TakeReset reads and deletes the reset file, which an operator writes to allow another
	// bootstrap. It returns the index in the file, or 0 if there is no file.
	TakeReset func() uint64
}

// aclDisabled is the error text returned when ACLs are disabled. Clients match on it.
const aclDisabled = "ACL support disabled"

// authorize returns an error if t.Token lacks the given permission.
func (s aclOps) authorize(t rpc.Target, r acl.Resource, name string, want acl.Access) error {
	return s.Authorize(context.Background(), t, r, name, want)
}

// aclOps implements the RPC handlers for tokens, policies and roles.
type aclOps struct{ *Server }

func handleACLs(s *Server, a aclOps) {
	handle(s, rpc.ACLBootstrap, a.bootstrap)
	handle(s, rpc.ACLResolve, a.resolve)
	handle(s, rpc.ACLLacks, a.lacks)
	handle(s, rpc.ACLPermitted, a.permitted)
	handle(s, rpc.ACLTokenSet, a.setToken)
	handle(s, rpc.ACLTokenClone, a.cloneToken)
	handle(s, rpc.ACLTokenDelete, a.deleteToken)
	handle(s, rpc.ACLTokenGet, a.token)
	handle(s, rpc.ACLTokenList, a.tokens)
	handle(s, rpc.ACLPolicySet, a.setPolicy)
	handle(s, rpc.ACLPolicyDelete, a.deletePolicy)
	handle(s, rpc.ACLPolicyGet, a.policy)
	handle(s, rpc.ACLPolicyList, a.policies)
	handle(s, rpc.ACLRoleSet, a.setRole)
	handle(s, rpc.ACLRoleDelete, a.deleteRole)
	handle(s, rpc.ACLRoleGet, a.role)
	handle(s, rpc.ACLRoleList, a.roles)
	handleBlocks(s, a)
	l := &loginOps{aclOps: a, verifiers: map[string]cachedVerifier{}}
	handle(s, rpc.ACLMethodSet, l.setMethod)
	handle(s, rpc.ACLMethodDelete, l.deleteMethod)
	handle(s, rpc.ACLMethodGet, l.method)
	handle(s, rpc.ACLMethodList, l.methods)
	handle(s, rpc.ACLBindingSet, l.setBinding)
	handle(s, rpc.ACLBindingDelete, l.deleteBinding)
	handle(s, rpc.ACLBindingGet, l.binding)
	handle(s, rpc.ACLBindingList, l.bindings)
	handle(s, rpc.ACLLogin, l.login)
	handle(s, rpc.ACLLogout, l.logout)
}

func (s aclOps) permitted(_ context.Context, in *rpc.ACLPermittedRequest) (*rpc.Empty, error) {
	if !s.cfg.ACL.Enabled {
		return nil, fault.Newf(fault.Denied, aclDisabled)
	}
	if err := s.checkDatacenter(in.Target); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.authorize(in.Target, in.Resource, in.Name, in.Access)
}

// authorizeChange checks that the request is for this datacenter, that its token has acl:write,
// and that this server is the leader and so can validate against the latest state.
func (s aclOps) authorizeChange(ctx context.Context, t rpc.Target) error {
	if err := s.requireACLLeader(ctx, t); err != nil {
		return err
	}
	s.noteAuthor(ctx, t)
	return s.authorize(t, acl.ACL, "", acl.Write)
}

// noteAuthor tells the history which token makes a change. The method authorize cannot, because it has no context.
func (s aclOps) noteAuthor(ctx context.Context, t rpc.Target) {
	if b, err := s.Authenticate(ctx, t.Token); err == nil {
		history.SetAuthor(ctx, b.Token.AccessorID)
	}
}

// requireACLLeader returns an error if ACLs are disabled, the request is for another datacenter,
// or this server is not the leader.
func (s aclOps) requireACLLeader(ctx context.Context, t rpc.Target) error {
	if !s.cfg.ACL.Enabled {
		return fault.Newf(fault.Denied, aclDisabled)
	}
	if err := s.checkDatacenter(t); err != nil {
		return err
	}
	return s.verifyLeader(ctx)
}

func (s *Server) applyACLs(ctx context.Context, c *fsm.ChangeACL) error {
	return s.write(ctx, func(ctx context.Context) (uint64, error) {
		_, index, err := store.Apply(ctx, s.store, fsm.TypeACL, c)
		return index, err
	})
}

// readACLs runs a read of the ACL tables after checking for acl:read.
func (s aclOps) readACLs(ctx context.Context, opts *rpc.ReadOptions,
	meta *rpc.ReadMeta, run func(ws memdb.WatchSet) (uint64, error)) error {
	if !s.cfg.ACL.Enabled {
		return fault.Newf(fault.Denied, aclDisabled)
	}
	return s.read(ctx, opts, meta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		s.store.State().ACLs(ws).Stamp() // wake the query if the token's permissions change
		if err := s.authorize(opts.Target, acl.ACL, "", acl.Read); err != nil {
			return 0, err
		}
		return run(ws)
	})
}

var uuidForm = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)

// isUUID reports whether an ID or secret has the form of a UUID.
func isUUID(id string) bool { return uuidForm.MatchString(id) }

// restorable reports whether a request may create an entry under id, as the restore of a backup does.
func restorable(id string, restore bool) bool { return restore && isUUID(id) }
