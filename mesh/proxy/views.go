package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/mesh/leaf"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/view"
)

const (
	// signPause is the delay after a failed certificate request, since each retry calls a server.
	signPause = 500 * time.Millisecond
	// maxPolicies limits the policy cache. It exceeds the number of services on one machine.
	maxPolicies = 4096
)

// AgentSource implements Source inside an agent. It reads the same views as DNS, which the
// servers push updates to and which survive server outages and agent restarts.
type AgentSource struct {
	Names interface {
		Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
		Document(ctx context.Context, datacenter string, s view.Subject) (*changefeed.Document, view.State, error)
	}
	Leaves      *leaf.Manager
	Caller      rpc.Caller
	Node        string
	Default     func() intention.Default // returns the default intention policy from the agent's configuration
	Datacenters func() []string

	mu       sync.Mutex
	policies map[string]compiled
}

// compiled is a cached Policy, together with the server-pushed values that it was built from.
type compiled struct {
	own, all *changefeed.Policy
	*Policy
}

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

func (s *AgentSource) pushedPolicy(ctx context.Context, service string) (*changefeed.Policy, error) {
	doc, _, err := s.Names.Document(ctx, "", view.PolicySubject(service))
	if doc == nil {
		return nil, cmp.Or(err, errNoPolicy)
	}
	return doc.Policy, nil
}

var errNoPolicy = errors.New(
	"the servers send no intentions for the service: " +
		"its sidecar must be in the catalog, this agent's DNS token must read the service and its intentions, " +
		"and all servers must run this release")

func (s *AgentSource) Policy(ctx context.Context, service string) (*Policy, error) {
	own, err := s.pushedPolicy(ctx, service)
	if err != nil {
		return nil, err
	}
	all, err := s.pushedPolicy(ctx, catalog.AllServices)
	if err != nil {
		return nil, err
	}
	fallback := s.Default().With(intention.Default{Policy: all.DefaultIntention, ACLAllow: !all.ACLDeny})
	s.mu.Lock()
	defer s.mu.Unlock()
	if d, ok := s.policies[service]; ok && d.own.Same(own) && d.all.Same(all) && d.fallback == fallback {
		return d.Policy, nil
	}
	if s.policies == nil || len(s.policies) >= maxPolicies {
		s.policies = map[string]compiled{}
	}
	s.policies[service] = compiled{own, all, NewPolicy(service, slices.Concat(own.Entries, all.Entries), fallback)}
	return s.policies[service].Policy, nil
}

func (s *AgentSource) Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
	return s.Names.Endpoints(ctx, datacenter, service)
}

func (s *AgentSource) Query(ctx context.Context, datacenter, name, token string) (Result, error) {
	out, err := rpc.Call(ctx, s.Caller, rpc.QueryExecute, &rpc.QueryExecuteRequest{
		ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: datacenter, Token: token}, Consistency: rpc.Stale},
		Query:       name, Connect: true, Steers: true, Origin: rpc.QueryOrigin{Node: s.Node},
	})
	if err != nil {
		return Result{}, err
	}
	return Result{out.Datacenter, out.Service, out.Instances, out.Candidates, out.Sorted}, nil
}

// Owner returns the service that owns a virtual address. It satisfies OwnerFunc.
func (s *AgentSource) Owner(ctx context.Context, a netip.Addr) (datacenter, service string, err error) {
	datacenter, there, ok := catalog.ParseVirtual(a, nil)
	if !ok {
		datacenter, there, ok = catalog.ParseVirtual(a, s.Datacenters())
	}
	var doc *changefeed.Document
	if ok {
		doc, _, err = s.Names.Document(ctx, datacenter, view.Subject{Kind: view.KindOwner, Name: there.String()})
	}
	if doc == nil {
		return "", "", cmp.Or(err, fmt.Errorf("no service has the virtual address %s; the program must resolve the name again", a))
	}
	return datacenter, doc.Owner.Service, nil
}
