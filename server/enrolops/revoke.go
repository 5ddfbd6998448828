package enrolops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// unrecordedAdvice ends the refusal of a rebuilt site to revoke a machine or a site that it does not know.
const unrecordedAdvice = `If it was enrolled after the snapshot of the rebuild, revoke it when it returns, or lock it out with "consul tls ca replace"`

func (s *Ops) revoke(ctx context.Context, in *rpc.RevokeRequest) (*rpc.RevokeReply, error) {
	if err := s.dismissRival(ctx, in); err != nil {
		return nil, err
	}
	if err := s.authorize(ctx, in.Target); err != nil {
		return nil, err
	}
	if len(in.KeepInvitationOf) > 0 {
		return s.revokeClients(ctx, in)
	}
	if (in.Node == "") == (in.Site == "") {
		return nil, fault.Newf(fault.Invalid, "specify either a machine or a site to revoke")
	}
	id, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer s.end()
	prepare := s.revokingNode
	if in.Site != "" {
		prepare = s.revokingSite
	}
	revoked, err := prepare(ctx, id, in)
	if err != nil {
		return nil, err
	}
	out := s.describeRevocation(id, revoked)
	if err := s.commit(ctx, revoked); err != nil {
		return nil, err
	}
	s.Log.Info("revoked machines", zap.Strings("nodes", out.Machines), zap.String("datacenter", cmp.Or(in.Site, s.Config.Datacenter)))
	if err := cmp.Or(s.deleteRevokedTokens(ctx), s.deleteEnded(ctx)); err != nil || in.Node == "" {
		return out, err
	}
	_, err = rpc.Call(authz.Trusted(ctx), s.Backend, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: in.Node}})
	return out, err
}

// dismissRival lets the servers go on that have stopped for the history of the machine to revoke. They have no leader until then,
// so any server checks the rights. The caller's retries then reach the leader.
func (s *Ops) dismissRival(ctx context.Context, in *rpc.RevokeRequest) error {
	if !s.Enrolled() || in.Site != "" || !s.Store.Forks().HasRival(in.Node) {
		return nil
	}
	err := cmp.Or(s.CheckDatacenter(in.Target),
		s.Authorize(ctx, in.Target, acl.ACL, "", acl.Write), s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write))
	if err != nil {
		return err
	}
	return s.Store.Forks().Dismiss(ctx, in.Node)
}

// revokingNode returns a ledger in which a machine is revoked. If the machine is a server, it is first removed from raft, while
// its vote still counts.
func (s *Ops) revokingNode(ctx context.Context, id *identity.State, in *rpc.RevokeRequest) (*trust.Ledger, error) {
	machines := id.Ledger.Named(id.Self.Site, in.Node)
	switch {
	case len(machines) == 0 && s.recordedNames(id, false)[catalog.Fold(in.Node)]:
		// This is a repeated command, perhaps because the revocation closed the first connection. Return the same warnings.
		return revokingAgain(id, in.Node), nil
	case len(machines) == 0 && id.Ledger.Rebuild.Epoch > 0:
		return nil, fault.Newf(fault.NotFound, `datacenter %s has no enrolled machine %.140q: see "consul machines", or give its -datacenter. `+
			unrecordedAdvice, s.Config.Datacenter, in.Node)
	case len(machines) == 0:
		return nil, fault.Newf(fault.NotFound, `datacenter %s has no enrolled machine %.140q: see "consul machines", or give its -datacenter; `+
			"a certificate from a file cannot be revoked while its CA is trusted", s.Config.Datacenter, in.Node)
	case strings.EqualFold(in.Node, id.Self.Name):
		if err := s.Store.Members().TransferLeadership(ctx, ""); err != nil {
			return nil, fault.Newf(fault.Conflict, `%s leads its datacenter, and no other server can take over (%v): add one, `+
				`or run "consul revoke -site=%s" in another datacenter`, in.Node, err, shell.Word(s.Config.Datacenter))
		}
		return nil, fault.Newf(fault.NotLeader, "the server has handed over its leadership; try again")
	}
	if machines[0].Server {
		if err := s.removeServer(ctx, in.Node); err != nil {
			return nil, err
		}
	}
	return trust.Revoking(machines, time.Now()), nil
}

// revokingAgain returns the records of a name that is revoked already. The ledger also cancels the invitations that these
// revocations have left open.
func revokingAgain(id *identity.State, name string) *trust.Ledger {
	all := slices.Collect(id.Ledger.Machines())
	l := trust.Of(backend.Keep(all, func(m *trust.Machine) bool { return m.Site == id.Self.Site && strings.EqualFold(m.Name, name) })...)
	l.Cancelled = map[string]time.Time{}
	for m := range l.Machines() {
		if m.KeepsInvitation && m.Invitation != "" {
			l.Cancelled[m.Invitation] = trust.Stamp(time.Now())
		}
	}
	return l
}

// removeServer removes the named server from raft. If that server died before this server started, its ID comes from the catalog.
func (s *Ops) removeServer(ctx context.Context, name string) error {
	var ids []string
	if node, ok := s.Store.State().Node(name); ok && strings.EqualFold(node.Name, name) {
		ids = append(ids, node.ID)
	}
	for _, m := range s.pools.Members(false) {
		if strings.EqualFold(m.Name, name) {
			ids = append(ids, m.Tags["id"])
		}
	}
	for _, id := range ids {
		if err := s.Store.Members().RemoveServer(ctx, id); err != nil && !errors.Is(err, fault.NotFound) {
			return err
		}
	}
	return s.Store.Members().Dismiss(ctx, name)
}

// revokingSite returns a ledger in which a site is revoked. It works without the primary datacenter.
func (s *Ops) revokingSite(ctx context.Context, id *identity.State, in *rpc.RevokeRequest) (*trust.Ledger, error) {
	if err := s.requireGlobal(ctx, in.Target); err != nil {
		return nil, err
	}
	name := strings.ToLower(in.Site)
	switch name {
	case s.Primary():
		return nil, fault.Newf(fault.Conflict, `%s is the primary datacenter: run "consul federation promote" in another one first`, name)
	case s.Config.Datacenter:
		return nil, fault.Newf(fault.Conflict, "datacenter %s cannot revoke itself: run the command in another one", name)
	}
	var servers []*trust.Machine
	sites := map[string]time.Time{}
	for _, m := range id.Ledger.Servers {
		if m.Site.Datacenter == name {
			sites[m.Site.ID], servers = trust.Stamp(time.Now()), append(servers, m)
		}
	}
	switch {
	case len(sites) == 0 && id.Ledger.Rebuild.Epoch > 0:
		return nil, fault.Newf(fault.NotFound, `there is no enrolled site %.80q: see "consul machines". `+unrecordedAdvice, in.Site)
	case len(sites) == 0:
		return nil, fault.Newf(fault.NotFound, `there is no enrolled site %.80q: see "consul machines"`, in.Site)
	}
	revoked := trust.Revoking(servers, time.Now())
	revoked.RevokedSites = sites
	return revoked, nil
}

func (s *Ops) describeRevocation(id *identity.State, revoked *trust.Ledger) *rpc.RevokeReply {
	out := new(rpc.RevokeReply)
	warn := func(text string) {
		if !slices.Contains(out.Warnings, text) {
			out.Warnings = append(out.Warnings, text)
		}
	}
	for id, usage := range revoked.Usages() {
		if i := s.invitation(id); usage.Cancelled && i != nil && i.Uses > 1 {
			out.Cancelled = append(out.Cancelled, id)
		}
	}
	slices.Sort(out.Cancelled)
	inPool := map[bool]bool{} // by whether the pool is the WAN pool
	for m := range revoked.Machines() {
		out.Machines = append(out.Machines, m.Name)
		inPool[false], inPool[true] = inPool[false] || m.Site == id.Self.Site, inPool[true] || m.Server
		switch {
		case m.HoldsRoot():
			warn(`a server outside a branch has the root's key and all tokens, so this does not lock out a thief: see "Stolen machines" in SECURITY.md`)
		case m.Server && revoked.RevokedSites == nil:
			warn(`a branch's server can sign certificates for its site: if it was stolen, run "consul revoke -site=` +
				shell.Word(m.Site.Datacenter) + `" at the hub`)
		default:
			warn("tokens that people or programs have used there stay valid until you delete them")
		}
	}
	for _, wan := range []bool{false, true} {
		if names := s.unenrolled(id, wan); inPool[wan] && len(names) > 0 {
			warn("a gossip key is not replaced until these members of its pool are enrolled: " + backend.SomeOf(names))
		}
	}
	for site := range revoked.RevokedSites {
		if isHub := func(o trust.Site) bool { return o.ID == site && !o.Branch }; len(id.Branches) > 0 && slices.ContainsFunc(id.Ledger.Sites(), isHub) {
			warn(`a branch whose hub this was is cut off until you give it another one: see "Branches" in docs/guides/invitations.md`)
		}
	}
	if id.Ledger.Adopted {
		warn("a certificate from a file stays valid while its CA is trusted, and a server that is not enrolled knows no revocations")
	}
	slices.Sort(out.Machines)
	out.Machines = slices.Compact(out.Machines) // earlier machines may have had the same name
	return out
}

// gatherTime is how long a new root waits for the latest enrolments and revocations of servers that do not answer.
const gatherTime = time.Second

func (s *Ops) replaceRoot(ctx context.Context, in *rpc.ReplaceRootRequest) (*rpc.ReplaceRootReply, error) {
	if err := cmp.Or(s.authorize(ctx, in.Target), s.requireGlobal(ctx, in.Target)); err != nil {
		return nil, err
	}
	if s.Enrolled() && s.Store.IsLeader() {
		soon, cancel := context.WithTimeout(ctx, gatherTime)
		s.keeper.Gather(soon)
		cancel()
	}
	id, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer s.end()
	out := &rpc.ReplaceRootReply{Tokens: in.Tokens || id.Ledger.HasLostRootKey()}
	next, err := id.Ledger.NextRoot(time.Now(), out.Tokens)
	if err != nil {
		return nil, err
	}
	if err := s.commit(ctx, next); err != nil {
		return nil, err
	}
	s.Log.Info("replaced the root of the enrolled machines", zap.String("root", next.RootID()))
	out.Root, out.Retires = next.RootID(), next.Roots[len(next.Roots)-2].Retires
	for _, c := range trust.RootConditions(len(next.Roots)) {
		out.Warnings = append(out.Warnings, c.Text+": "+c.Next())
	}
	if !out.Tokens {
		return out, nil
	}
	id = s.keeper.State()
	if n := len(s.invitations()); n > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf(`%s has open invitations (%d), which a thief of the former root can intercept: `+
			`cancel them with "consul invite cancel"`, s.Config.Datacenter, n))
	}
	return out, s.replaceSecrets(ctx, id)
}
