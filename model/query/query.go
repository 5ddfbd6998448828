package query

import (
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// Query is a prepared query.
type Query struct {
	ID   string `json:"ID" hcl:"ID"`
	Name string `json:"Name" hcl:"Name"`
	// Session optionally ties the query to a session ID. The query is deleted when that session ends.
	Session  string   `json:"Session" hcl:"Session"`
	Token    string   `json:"Token" hcl:"Token"`
	Template Template `json:"Template" hcl:"Template"`
	Service  Service  `json:"Service" hcl:"Service"`
	DNS      DNS      `json:"DNS" hcl:"DNS"`

	CreateIndex uint64 `json:"CreateIndex"`
	ModifyIndex uint64 `json:"ModifyIndex"`
}

// Template makes a query match every name that has the query's name as a prefix.
type Template struct {
	Type            string `json:"Type" hcl:"Type"` // PrefixMatch, or "" if the query is not a template
	Regexp          string `json:"Regexp" hcl:"Regexp"`
	RemoveEmptyTags bool   `json:"RemoveEmptyTags" hcl:"RemoveEmptyTags"`
}

// PrefixMatch is the only supported template type.
const PrefixMatch = "name_prefix_match"

// DNS controls how a query's results are served over DNS.
type DNS struct {
	TTL string `json:"TTL" hcl:"TTL"` // duration; "" means the TTL in the agent's configuration
}

// Service specifies which instances a query selects. In a template, its strings may contain
// variables.
type Service struct {
	Service        string   `json:"Service" hcl:"Service"`
	SamenessGroup  string   `json:"SamenessGroup,omitempty" hcl:"SamenessGroup"` // unsupported; rejected in new queries
	Failover       Failover `json:"Failover" hcl:"Failover"`
	OnlyPassing    bool     `json:"OnlyPassing" hcl:"OnlyPassing"`       // also exclude instances with a warning status
	IgnoreCheckIDs []string `json:"IgnoreCheckIDs" hcl:"IgnoreCheckIDs"` // checks to ignore
	// Near is the node from which results are sorted by distance: a node name, NearAgent or NearIP.
	Near        string            `json:"Near" hcl:"Near"`
	Tags        []string          `json:"Tags" hcl:"Tags"` // required tags; a "!" prefix excludes the tag instead
	NodeMeta    map[string]string `json:"NodeMeta" hcl:"NodeMeta"`
	ServiceMeta map[string]string `json:"ServiceMeta" hcl:"ServiceMeta"`
	Connect     bool              `json:"Connect" hcl:"Connect"`       // return mesh-capable instances instead
	IncludeAll  bool              `json:"IncludeAll" hcl:"IncludeAll"` // stored but ignored
}

// Special values of Service.Near.
const (
	NearAgent = "_agent" // the agent that received the query
	NearIP    = "_ip"    // the node with the client's address
)

// Failover specifies which datacenters to try when the local one has no matching instance.
type Failover struct {
	NearestN            int      `json:"NearestN" hcl:"NearestN"`                       // number of nearest datacenters to try first
	SkipLocalDatacenter bool     `json:"SkipLocalDatacenter" hcl:"SkipLocalDatacenter"` // stored but ignored
	Datacenters         []string `json:"Datacenters" hcl:"Datacenters"`                 // tried in order after the nearest ones
	Targets             []Target `json:"Targets" hcl:"Targets"`                         // alternative to NearestN and Datacenters
}

// Target is a failover target.
type Target struct {
	Peer       string `json:"Peer" hcl:"Peer"` // cluster peering is unsupported, so a target that sets Peer is skipped
	Datacenter string `json:"Datacenter" hcl:"Datacenter"`
}

func (q *Query) IsTemplate() bool { return q.Template.Type != "" }

// Duration returns the parsed TTL. ok is false if the TTL is unset or invalid.
func (d DNS) Duration() (ttl time.Duration, ok bool) {
	ttl, err := time.ParseDuration(d.TTL)
	return ttl, d.TTL != "" && err == nil
}

// Validate returns an error if the definition is invalid. Clients match on the error messages.
func (q *Query) Validate() error {
	if q.Service.Service == "" {
		return fault.Newf(fault.Invalid, "Must provide a Service name to query")
	}
	f := &q.Service.Failover
	if f.NearestN < 0 {
		return fault.Newf(fault.Invalid, "Bad NearestN '%d', must be >= 0 in the prepared query's Failover", f.NearestN)
	}
	if len(f.Targets) > 0 && (f.NearestN != 0 || len(f.Datacenters) > 0) {
		return fault.Newf(fault.Invalid, "Targets cannot be populated with NearestN or Datacenters")
	}
	if q.DNS.TTL != "" {
		ttl, err := time.ParseDuration(q.DNS.TTL)
		if err != nil {
			return fault.Newf(fault.Invalid, "Bad DNS TTL '%s': %w", q.DNS.TTL, err)
		}
		if ttl < 0 {
			return fault.Newf(fault.Invalid, "DNS TTL '%s', must be >=0 in a prepared query", q.DNS.TTL)
		}
	}
	for _, s := range []string{q.ID, q.Name, q.Session} {
		if strings.ContainsRune(s, 0) {
			return fault.Newf(fault.Invalid, "ID, Name and Session must not contain a NUL character in a prepared query")
		}
	}
	return nil
}

// Clone returns a deep copy.
func (q *Query) Clone() *Query {
	c := *q
	s := &c.Service
	s.IgnoreCheckIDs, s.Tags = slices.Clone(s.IgnoreCheckIDs), slices.Clone(s.Tags)
	s.NodeMeta, s.ServiceMeta = maps.Clone(s.NodeMeta), maps.Clone(s.ServiceMeta)
	s.Failover.Datacenters = slices.Clone(s.Failover.Datacenters)
	s.Failover.Targets = slices.Clone(s.Failover.Targets)
	return &c
}
