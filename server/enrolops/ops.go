// Package enrolops serves invitations, enrolments and revocations.
//
// A handler writes to raft first, and then to this server's ledger. Package trust explains the ledger and the gossip keys.
package enrolops

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
)

// Pools is implemented by pools.Pools.
type Pools interface {
	Members(wan bool) []catalog.Member
	ServerAddresses(datacenter string, wan bool) (ports, gossip []string)
	ForceLeave(context.Context, *rpc.ForceLeaveRequest) error
	FindOtherKeys(ctx context.Context, names []string) []string
	ForgetDatacenter(datacenter string) error
	ReadmitDatacenter(datacenter string) error
	OwnServerAddress() netip.AddrPort
	Strays() []netip.AddrPort
	SendBeacon(to netip.AddrPort, payload []byte)
}

// Ops implements the RPC handlers and the background tasks for enrolment.
type Ops struct {
	*backend.Backend
	keeper *identity.Keeper // nil without identity_dir
	pools  Pools
	lock   backend.Lock // held by each write
	copies copies
	raised time.Time // by raiseKeys; guarded by lock
}

// New returns an Ops and registers its handlers with b. The handlers refuse all requests until Use is called.
func New(b *backend.Backend) *Ops {
	s := &Ops{Backend: b, lock: backend.NewLock()}
	backend.Handle(b, rpc.EnrolInvite, s.invite)
	backend.Handle(b, rpc.EnrolCancel, s.cancel)
	backend.Handle(b, rpc.EnrolAdmit, s.admit)
	backend.Handle(b, rpc.EnrolRevoke, s.revoke)
	backend.Handle(b, rpc.EnrolReplaceRoot, s.replaceRoot)
	backend.Handle(b, rpc.EnrolOutlook, s.serveOutlook)
	backend.Handle(b, rpc.EnrolWatch, s.watch)
	return s
}

// Use is called on an enrolled server, before the first request.
func (s *Ops) Use(k *identity.Keeper, p Pools) { s.keeper, s.pools = k, p }

// Enrolled reports whether this server has an identity.
func (s *Ops) Enrolled() bool { return s.keeper != nil }

func (s *Ops) errNotEnrolled() error {
	return fault.Newf(fault.Conflict, `server %s of %s is not enrolled: see "An existing cluster" in docs/guides/enrol-existing.md; `+
		`if another server is, make it the leader with "consul operator raft transfer-leader"`, s.Config.Node, s.Config.Datacenter)
}

// authorize requires the rights of an administrator.
func (s *Ops) authorize(ctx context.Context, t rpc.Target) error {
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	return cmp.Or(s.AuthorizeWrite(ctx, t, acl.ACL, ""), s.AuthorizeWrite(ctx, t, acl.Operator, ""))
}

// requireGlobal is the check for operations that affect other sites.
func (s *Ops) requireGlobal(ctx context.Context, t rpc.Target) error {
	if s.Enrolled() && s.keeper.State().Self.Site.Branch {
		return acl.ErrMissingPermission("Permission denied: %s is a branch, which manages only its own machines: run the command at the hub",
			s.Config.Datacenter)
	}
	if !s.Config.ACL.Enabled {
		return nil
	}
	who, err := s.Authenticate(ctx, t.Token)
	if err == nil && who.Token.Local {
		return acl.ErrMissingPermission("Permission denied: the operation affects other datacenters, so it needs a global token")
	}
	return err
}

// begin acquires the lock as the leader, merges the raft copy into the ledger, and returns the resulting identity. The caller
// must call end.
func (s *Ops) begin(ctx context.Context) (*identity.State, error) {
	if !s.Enrolled() {
		return nil, cmp.Or(s.VerifyLeader(ctx), s.errNotEnrolled())
	}
	if err := s.LockAsLeader(ctx, s.lock, "the enrolled machines"); err != nil {
		return nil, err
	}
	s.read(nil)
	return s.keeper.State(), nil
}

func (s *Ops) end() { <-s.lock }

// lacksToken reports whether this server's state lacks one of the watched tokens, or has a different secret for it.
func (s *Ops) lacksToken(in *rpc.EnrolWatchRequest) bool {
	return s.Secrets(in.Accessors).Digests() != in.Digests.Or(in.Accessors)
}

// watchTokens adds the deletion and the change of a machine's tokens to ws. It leaves out missing tokens, whose watch others would fire.
func (s *Ops) watchTokens(ws memdb.WatchSet, accessors trust.Tokens) {
	watched := s.Store.State().ACLs(ws)
	accessors.Map(func(accessor string) string {
		if s.Store.State().ACLs(nil).Token(accessor) != nil {
			watched.Token(accessor)
		}
		return ""
	})
}

func (s *Ops) watch(ctx context.Context, in *rpc.EnrolWatchRequest) (*rpc.EnrolWatchReply, error) {
	if !s.Enrolled() {
		return nil, s.errNotEnrolled()
	}
	out := new(rpc.EnrolWatchReply)
	ctx, cancel := context.WithTimeout(ctx, sleep.Jitter(rpc.DefaultWait))
	defer cancel()
	for {
		id, ws := s.keeper.State(), memdb.NewWatchSet()
		if err := id.CheckCurrent(); err != nil {
			return nil, err
		}
		ws.Add(id.Changed)
		s.watchTokens(ws, in.Accessors)
		want, have := in.Version, id.Version
		out.Outdated = (want.Clients != "" && want.Clients != have.Clients) || (want.Servers != "" && want.Servers != have.Servers)
		out.LacksToken = s.lacksToken(in)
		if out.Outdated || out.LacksToken || in.MinIndex == 0 || ws.WatchCtx(ctx) != nil {
			return out, nil
		}
	}
}
