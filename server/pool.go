package server

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// Pools provides access to this agent's gossip pools.
type Pools interface {
	// Keyring performs a keyring operation on all members of the requested pools.
	Keyring(ctx context.Context, in *rpc.KeyringRequest) []rpc.KeyringPool
	// ForceLeave changes a failed member's status to left. It returns fault.NotFound for an
	// unknown member.
	ForceLeave(ctx context.Context, in *rpc.ForceLeaveRequest) error
	// ForceLeaveWarnings returns a warning if ForceLeave would change nothing.
	ForceLeaveWarnings(ctx context.Context, in *rpc.ForceLeaveRequest) warning.List
	// FlushDNS removes a name and its subdomains from the DNS cache of each member of the LAN pool.
	FlushDNS(ctx context.Context, name string) (*rpc.FlushDNSReply, error)
	// Coordinates returns the network coordinates of the servers, by datacenter.
	Coordinates() []rpc.CoordinateDatacenter
	// Fire sends an event to all members of the LAN pool.
	Fire(name string, payload []byte) error
}

// DatacenterPool tracks the datacenters that this server can reach.
type DatacenterPool interface {
	// Roster returns the list of datacenters.
	Roster() roster.List
	// DepartedDatacenters returns the datacenters whose servers have all left lately, also before this server's start.
	DepartedDatacenters() []string
	// ForgetDatacenter removes a datacenter permanently.
	ForgetDatacenter(datacenter string) error
}

func (s *Server) forgetDatacenter(ctx context.Context, in *rpc.ForgetDatacenterRequest) (*rpc.Empty, error) {
	if in.Name == "" {
		return nil, backend.Required("datacenter")
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	return new(rpc.Empty), s.forgetAtPrimary(ctx, in, s.deps.Datacenters.ForgetDatacenter(in.Name))
}

func (s *Server) poolKeyring(ctx context.Context, in *rpc.KeyringRequest) (*rpc.KeyringReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	want := acl.Write
	if in.Op == rpc.KeyringList {
		want = acl.Read
	}
	v, err := s.Filter(ctx, in.Target)
	if err == nil {
		err = v.Need(acl.Keyring, "", want)
	}
	if err != nil {
		return nil, err
	}
	out, err := s.keyringOfPools(ctx, in)
	if err != nil {
		return nil, err
	}
	// A key opens gossip and the server port. A dry run must not report this question, because the list works without the right.
	if !v.Authorizer.Allowed(acl.Keyring, "", acl.Write) {
		out.HideKeys()
	}
	out.Screened = true
	return out, nil
}

func (s *Server) keyringOfPools(ctx context.Context, in *rpc.KeyringRequest) (*rpc.KeyringReply, error) {
	if s.Enrolment.Enrolled() {
		return s.Enrolment.Keyring(ctx, in)
	}
	return &rpc.KeyringReply{Pools: s.deps.Pools.Keyring(ctx, in)}, nil
}

func (s *Server) poolForceLeave(ctx context.Context, in *rpc.ForceLeaveRequest) (*rpc.ForceLeaveReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	if err := s.Store.Forks().Dismiss(ctx, in.Node); err != nil {
		return nil, err
	}
	out := new(rpc.ForceLeaveReply)
	if !s.Store.Forks().HasRival(in.Node) { // a rival is dismissed even if it runs
		out.Warnings = s.deps.Pools.ForceLeaveWarnings(ctx, in)
	}
	removed, warnings, err := s.dismissRemoved(ctx, in) // before gossip, whose broadcast can use up the time
	if err != nil {
		return nil, err // the caller's retries reach the leader
	}
	if removed {
		out.Warnings = warnings
	}
	err = s.deps.Pools.ForceLeave(ctx, in)
	if in.WAN || fault.Of(err) != fault.NotFound {
		return out, err
	}
	if node := s.failedNode(in.Node); node != nil {
		return out, s.removeForgotten(ctx, node)
	}
	if removed {
		return out, nil
	}
	return out, err
}

// failedNode returns the named node if the catalog lists its agent as failed, and otherwise nil.
func (s *Server) failedNode(name string) *catalog.Node {
	st := s.Store.State()
	node, ok := st.Node(name)
	_, checks := st.NodeChecks(nil, name)
	hasFailed := func(c *catalog.Check) bool { return c.CheckID == catalog.SerfHealth && c.Status == catalog.Critical }
	if !ok || node.Name != name || !slices.ContainsFunc(checks, hasFailed) {
		return nil
	}
	return node
}

// removeForgotten removes a failed member that gossip has forgotten, as it does when all servers restart. The node ID keeps its vote
// if gossip lists it under another name.
func (s *Server) removeForgotten(ctx context.Context, node *catalog.Node) error {
	isListed := slices.ContainsFunc(s.deps.Members(false), func(m catalog.Member) bool { return m.Tags["id"] == node.ID })
	if node.ID != "" && !isListed {
		if err := s.Store.Members().RemoveServer(ctx, node.ID); err != nil && fault.Of(err) != fault.NotFound {
			return err
		}
	}
	in := &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: node.Name, If: node.Unchanged()}}
	_, err := rpc.Call(authz.Trusted(ctx), s.Backend, rpc.CatalogDeregister, in)
	return err
}

func (s *Server) poolFlushDNS(ctx context.Context, in *rpc.FlushDNSRequest) (*rpc.FlushDNSReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	name, err := dnszone.ParseName(in.Name)
	if err != nil {
		return nil, err
	}
	return s.deps.Pools.FlushDNS(ctx, name)
}

func (s *Server) operatorUsage(ctx context.Context, in *rpc.UsageRequest) (*rpc.UsageReply, error) {
	out := new(rpc.UsageReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		index, counts := s.Store.State().Counts(ws)
		out.Usage = map[string]rpc.Usage{s.Config.Datacenter: rpc.UsageOf(counts)}
		return index, nil
	})
	return out, err
}
