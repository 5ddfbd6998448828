package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/netip"

	"consul.internal/catalog"
	"consul.internal/configentry"
	"consul.internal/mesh/intention"
	"consul.internal/view"
)

// Source provides certificates, policies and instances. Each connection calls it, so it must answer
// from memory, and return the same pointers while nothing changes. After an error the Proxy
// asks again while the connection waits. The datacenter "" is the agent's own.
type Source interface {
	Identity(ctx context.Context, service, token string) (Identity, error)
	Policy(ctx context.Context, service string) (*Policy, error)
	// Endpoints returns the proxies and native instances of a service with its resolver, or nil.
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, error)
	// Query executes a prepared query.
	Query(ctx context.Context, datacenter, name, token string) (Result, error)
}

// OwnerFunc returns the service that a virtual address belongs to.
type OwnerFunc func(ctx context.Context, a netip.Addr) (datacenter, service string, err error)

// Result has healthy instances of a service in one datacenter.
type Result struct {
	Datacenter, Service string
	Instances           []*catalog.Instance
}

// Identity is the certificate of a service, and the roots that its peers need.
type Identity struct {
	Leaf        *tls.Certificate
	Roots       *x509.CertPool
	TrustDomain string
}

// Policy has the config entries that the proxy of one service obeys. It is immutable.
type Policy struct {
	service    string
	entries    []*configentry.Entry
	intentions []*intention.Intention
	fallback   intention.Default
}

// NewPolicy returns the policy of a service. It ignores entries that do not apply to it.
func NewPolicy(service string, entries []*configentry.Entry, fallback intention.Default) *Policy {
	p := &Policy{service: service, entries: entries, fallback: fallback}
	p.intentions = intention.Of(p.entry(configentry.KindServiceIntentions, service), p.entry(configentry.KindServiceIntentions, intention.Wildcard))
	return p
}

// entry returns a config entry, or nil. The entry of kind mesh has no name in JSON.
func (p *Policy) entry(kind, name string) *configentry.Entry {
	for _, e := range p.entries {
		if e != nil && e.Kind == kind && (kind == configentry.KindMesh || catalog.EqualFold(e.Name, name)) {
			return e
		}
	}
	return nil
}

// Decide decides connections from source to the policy's service.
func (p *Policy) Decide(source string) intention.Decision {
	return intention.Decide(p.intentions, source, p.service, p.fallback)
}

// minVersion returns the lowest TLS version that the entry of kind mesh allows.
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
