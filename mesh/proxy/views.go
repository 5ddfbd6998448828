package proxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/mesh/leaf"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/view"
)

const (
	// signPause is the delay after a failed certificate request, since each retry calls a server.
	signPause = 500 * time.Millisecond
	// maxPolicies limits the decoded policy cache. It exceeds the number of services on one machine.
	maxPolicies = 4096
)

// AgentSource implements Source inside an agent. It reads the same views as DNS, which the
// servers push updates to and which survive server outages and agent restarts.
type AgentSource struct {
	Names interface {
		Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	}
	Leaves      *leaf.Manager
	Caller      rpc.Caller
	Node        string
	Default     func() intention.Default // returns the agent's locally configured default
	Datacenters func() []string

	mu       sync.Mutex
	policies map[string]decoded
}

// decoded is a Policy with the pushed values that it was decoded from.
type decoded struct {
	own, all catalog.Mesh
	*Policy
}

// Identity implements Source.
func (s *AgentSource) Identity(ctx context.Context, service, token string) (Identity, error) {
	var roots *leaf.Roots
	own, err := s.Leaves.Leaf(ctx, service, token, 0)
	if err == nil {
		roots, err = s.Leaves.Roots(ctx, 0)
	}
	if err != nil {
		sleep.For(ctx, signPause)
		return Identity{}, err
	}
	return Identity{own.TLS, roots.Pool, roots.TrustDomain}, nil
}

// mesh looks up a derived name, such as catalog.Policy.Of(service), and returns its data or nil.
func (s *AgentSource) mesh(ctx context.Context, datacenter, name string) (*catalog.Mesh, error) {
	svc, _, err := s.Names.Service(ctx, datacenter, name)
	return svc.Mesh(), err
}

var errNoPolicy = errors.New(
	"the servers send no intentions for the service: " +
		"its sidecar must be in the catalog, this agent's DNS token must read the service and its intentions, " +
		"and all servers must run this release")

// Policy implements Source.
func (s *AgentSource) Policy(ctx context.Context, service string) (*Policy, error) {
	own, err := s.mesh(ctx, "", catalog.Policy.Of(service))
	if own == nil {
		return nil, cmp.Or(err, errNoPolicy)
	}
	all, err := s.mesh(ctx, "", catalog.Policy.Of(catalog.AllServices))
	if all == nil {
		return nil, cmp.Or(err, errNoPolicy)
	}
	fallback := s.Default().With(intention.Default{Policy: all.DefaultIntention, ACLAllow: !all.ACLDeny})
	s.mu.Lock()
	defer s.mu.Unlock()
	if d, ok := s.policies[service]; ok && d.own == *own && d.all == *all && d.fallback == fallback {
		return d.Policy, nil
	}
	var first, second []*configentry.Entry
	if err := errors.Join(json.Unmarshal([]byte(own.Entries), &first), json.Unmarshal([]byte(all.Entries), &second)); err != nil {
		return nil, fmt.Errorf("this agent cannot read the config entries of the servers; upgrade it: %w", err)
	}
	if s.policies == nil || len(s.policies) >= maxPolicies {
		s.policies = map[string]decoded{}
	}
	s.policies[service] = decoded{*own, *all, NewPolicy(service, append(first, second...), fallback)}
	return s.policies[service].Policy, nil
}

// Endpoints implements Source.
func (s *AgentSource) Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
	return s.Names.Service(ctx, datacenter, catalog.Endpoints.Of(service))
}

// Query implements Source.
func (s *AgentSource) Query(ctx context.Context, datacenter, name, token string) (Result, error) {
	out, err := rpc.Call(ctx, s.Caller, rpc.QueryExecute, &rpc.QueryExecuteRequest{
		ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: datacenter, Token: token}, Consistency: rpc.Stale},
		Query:       name, Connect: true, Origin: rpc.QueryOrigin{Node: s.Node},
	})
	if err != nil {
		return Result{}, err
	}
	return Result{out.Datacenter, out.Service, out.Instances}, nil
}

// Owner returns the service that owns a virtual address. It satisfies OwnerFunc.
func (s *AgentSource) Owner(ctx context.Context, a netip.Addr) (datacenter, service string, err error) {
	datacenter, there, ok := catalog.ParseVirtual(a, nil)
	if !ok {
		datacenter, there, ok = catalog.ParseVirtual(a, s.Datacenters())
	}
	var owner *catalog.Mesh
	if ok {
		owner, err = s.mesh(ctx, datacenter, catalog.Owner.Of(there.String()))
	}
	if owner == nil {
		return "", "", cmp.Or(err, fmt.Errorf("no service has the virtual address %s; the program must resolve the name again", a))
	}
	return datacenter, owner.Service, nil
}
