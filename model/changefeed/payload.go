package changefeed

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

// Mesh says how the mesh reaches a service, apart from its instances.
type Mesh struct {
	Service        string
	Virtual        string            `cbor:",omitempty"` // the virtual address
	ConnectTimeout time.Duration     `cbor:",omitempty"` // from the service-resolver
	Resolver       *catalog.Resolver `cbor:",omitempty"` // nil if the service-resolver selects no instances
	Routing        *catalog.Routing  `cbor:",omitempty"`
}

// Document is pushed data that is replaced as a whole. Exactly one field is set, and each field has a view.Kind.
type Document struct {
	Policy *Policy       `cbor:",omitempty"`
	Owner  *Owner        `cbor:",omitempty"`
	Zones  *dnszone.List `cbor:",omitempty"`
	Zone   *dnszone.Zone `cbor:"-"` // never leaves its process; see ZonePatch
}

// Policy holds the config entries for the proxies of one service, or of catalog.AllServices. Every service of the mesh
// has a Policy, even without entries, because a proxy must distinguish "no intentions" from "unknown".
//
// An agent skips fields that it does not know. A new field that narrows an intention therefore needs a new version of
// the protocol in package push.
type Policy struct {
	Service string
	Entries []*configentry.Entry `cbor:",omitempty"`

	DefaultIntention string `cbor:",omitempty"` // for AllServices: the server's default_intention_policy
	ACLDeny          bool   `cbor:",omitempty"` // for AllServices: the server's acl.default_policy is deny
}

// Same reports whether two policies of a service have the same defaults and share their entries.
func (p *Policy) Same(o *Policy) bool {
	return p.DefaultIntention == o.DefaultIntention && p.ACLDeny == o.ACLDeny && slices.Equal(p.Entries, o.Entries)
}

// Owner names the service that has a virtual address.
type Owner struct {
	Address string
	Service string `cbor:",omitempty"`
}
