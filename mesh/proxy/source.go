package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/steer"
	"consul.internal/view"
)

// Source provides certificates, policies and instances. It is called for every connection, so it
// must answer from memory and return the same pointers until something changes. On error the Proxy
// retries while the connection waits. An empty datacenter means the local one.
type Source interface {
	Identity(ctx context.Context, service, token string) (Identity, error)
	Policy(ctx context.Context, service string) (*Policy, error)
	// Endpoints returns a service's proxies, native instances and resolver rules, or nil. The State says how fresh the data is.
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	// Query executes a prepared query.
	Query(ctx context.Context, datacenter, name, token string) (Result, error)
}

// OwnerFunc returns the service that a virtual address belongs to.
type OwnerFunc func(ctx context.Context, a netip.Addr) (datacenter, service string, err error)

// Result lists the healthy instances of a service in one datacenter.
type Result struct {
	Datacenter, Service string
	Instances           []*catalog.Instance
	Candidates          *steer.Candidates // optional input for applying the traffic policy locally; see rpc.QueryExecuteReply
	Sorted              bool              // Instances are sorted by the query's Near option
}

// shuffled returns a copy of r with the instances shuffled, as a server would return them. Instances sorted by Near keep their
// order.
func (r Result) shuffled() Result {
	shuffle := func(list []*catalog.Instance, sorted bool) []*catalog.Instance {
		if !sorted {
			list = slices.Clone(list)
			rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		}
		return list
	}
	r.Instances = shuffle(r.Instances, r.Sorted)
	if r.Candidates != nil {
		c := *r.Candidates
		c.Sites, r.Candidates = slices.Clone(c.Sites), &c
		for n, s := range c.Sites {
			c.Sites[n].Instances = shuffle(s.Instances, c.Sorted && n == 0)
		}
	}
	return r
}

// Identity holds a service's certificate and the roots used to verify its peers.
type Identity struct {
	Leaf        *tls.Certificate
	Roots       *x509.CertPool
	TrustDomain string
}

// Policy is an immutable set of the config entries that govern one service's proxy.
type Policy struct {
	service    string
	entries    []*configentry.Entry
	intentions []*intention.Intention
	fallback   intention.Default
	trial      intention.Trial
}

// NewPolicy builds the Policy for service, ignoring entries that do not apply to that service.
func NewPolicy(service string, entries []*configentry.Entry, fallback intention.Default) *Policy {
	p := &Policy{service: service, entries: entries, fallback: fallback}
	own := p.entry(configentry.KindServiceIntentions, service)
	p.intentions = intention.Of(own, p.entry(configentry.KindServiceIntentions, intention.Wildcard))
	p.trial = intention.TrialOf(own)
	return p
}

// entry returns the named config entry, or nil. The name is ignored for the "mesh" entry, which
// has none in JSON.
func (p *Policy) entry(kind, name string) *configentry.Entry {
	for _, e := range p.entries {
		if e != nil && e.Kind == kind && (kind == configentry.KindMesh || catalog.EqualFold(e.Name, name)) {
			return e
		}
	}
	return nil
}

// Decide determines whether source may connect to the policy's service now. The local clock decides whether an intention trial has
// ended.
func (p *Policy) Decide(source string) intention.Decision {
	return intention.Decide(p.intentions, source, p.service, p.fallback).During(p.trial, time.Now())
}

// minVersion returns the lowest TLS version that the "mesh" config entry allows for side.
func (p *Policy) minVersion(side string) uint16 {
	if e := p.entry(configentry.KindMesh, ""); e != nil && e.Body.Mesh.TLS != nil {
		way := e.Body.Mesh.TLS.Outgoing
		if side == Inbound {
			way = e.Body.Mesh.TLS.Incoming
		}
		if way != nil && way.TLSMinVersion == "TLSv1_3" {
			return tls.VersionTLS13
		}
	}
	return tls.VersionTLS12
}
