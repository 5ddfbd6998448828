package changefeed

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/query"
)

// Mesh holds what proxies need to reach a service, other than its instances.
type Mesh struct {
	Service        string
	Virtual        string            `cbor:",omitempty"` // the virtual address
	ConnectTimeout time.Duration     `cbor:",omitempty"` // from the service-resolver
	Resolver       *catalog.Resolver `cbor:",omitempty"` // nil if the service has no rules that select instances
	Routing        *catalog.Routing  `cbor:",omitempty"`
}

// Document is a value that servers push to agents, and that each update replaces entirely. Exactly one field is set. Each field
// corresponds to a view.Kind.
type Document struct {
	Policy  *Policy       `cbor:",omitempty"`
	Owner   *Owner        `cbor:",omitempty"`
	Zones   *dnszone.List `cbor:",omitempty"`
	Queries *query.List   `cbor:",omitempty"`
	Zone    *dnszone.Zone `cbor:"-"` // never encoded; zones are sent as ZonePatch changes
}

// Policy holds the config entries for the proxies of one service, or of catalog.AllServices. Every mesh service has a Policy, even
// without entries, because a proxy must distinguish "no intentions" from "unknown".
//
// Adding a field that restricts an intention requires a new protocol version in package push. Older agents would ignore the field,
// and allow too much.
type Policy struct {
	Service string
	Entries []*configentry.Entry `cbor:",omitempty"`

	DefaultIntention string `cbor:",omitempty"` // for AllServices: the server's default_intention_policy
	ACLDeny          bool   `cbor:",omitempty"` // for AllServices: the server's acl.default_policy is deny
}

// Same reports whether p and o have equal defaults and identical entry pointers. It does not compare Service.
func (p *Policy) Same(o *Policy) bool {
	return p.DefaultIntention == o.DefaultIntention && p.ACLDeny == o.ACLDeny && slices.Equal(p.Entries, o.Entries)
}

// Owner maps a virtual address to the service that it is assigned to.
type Owner struct {
	Address string
	Service string `cbor:",omitempty"`
}
