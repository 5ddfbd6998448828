package rpc

import (
	"cmp"

	"consul.internal/internal/warning"
	"consul.internal/model/configentry"
)

// Operations on config entries.
var (
	ConfigApply = Method[ConfigApplyRequest, ConfigApplyReply]{Name: "Config.Apply", Where: ByHandler}
	ConfigGet   = Method[ConfigGetRequest, ConfigEntriesReply]{Name: "Config.Get", Idempotent: true}
	ConfigList  = Method[ConfigListRequest, ConfigEntriesReply]{Name: "Config.List", Idempotent: true}
)

// ConfigApplyRequest writes or deletes a config entry. It is performed by the primary
// datacenter.
type ConfigApplyRequest struct {
	Target
	Put        *configentry.Entry // entry to write; if nil, the entry named by Kind and Name is deleted
	Kind, Name string
	// CAS, if set, is the ModifyIndex that the entry must currently have. Zero means that the entry
	// must not exist.
	CAS *uint64
	ForwardFlag
	// Restore keeps the IDs of intentions. It needs acl:write.
	Restore bool `cbor:",omitempty"`
	// CheckFilters refuses a new filter of a subset that can never be evaluated. It is set for what a person has written, and not
	// for a copy of what was stored.
	CheckFilters bool `cbor:",omitempty"`
	// Newer carries the entry instead of Put when older servers must refuse the request; see Guarded.
	Newer *configentry.Entry `cbor:",omitempty"`
	// Threshold is like Newer for an entry with LastResortBelow. Release 0.4.0 reads Newer, and would drop that field.
	Threshold *configentry.Entry `cbor:",omitempty"`
}

// Guarded returns the request in a form that an older server refuses, if that server would silently drop a field of the entry. It
// moves the entry from Put to Newer or Threshold, so that the old server sees the deletion of an unknown kind. Other requests are
// returned unchanged.
func (r *ConfigApplyRequest) Guarded() *ConfigApplyRequest {
	out := *r
	switch {
	case r.Put.HasThreshold():
		out.Threshold, out.Kind = r.Put, configentry.ThresholdPolicy
	case r.Put.Everywhere():
		out.Newer, out.Kind = r.Put, configentry.NewerPolicy
	default:
		return r
	}
	out.Put, out.Name = nil, ""
	return &out
}

// Unguarded is the inverse of Guarded.
func (r *ConfigApplyRequest) Unguarded() *ConfigApplyRequest {
	if r.Newer == nil && r.Threshold == nil {
		return r
	}
	out := *r
	out.Put, out.Newer, out.Threshold, out.Kind = cmp.Or(r.Threshold, r.Newer), nil, nil, ""
	return &out
}

// ConfigApplyReply reports whether the write was applied. Done is false if the CAS check failed.
type ConfigApplyReply struct {
	Done     bool
	Warnings warning.List `cbor:",omitempty"`
}

// ConfigGetRequest looks up a config entry by kind and name.
type ConfigGetRequest struct {
	ReadOptions
	Kind, Name string
}

// ConfigListRequest asks for the config entries of one kind, or of all kinds if Kind is empty.
type ConfigListRequest struct {
	ReadOptions
	Kind string
	// WithPolicies and WithNetworks must be set if Kind is empty. Servers up to 0.6.0 otherwise omit the traffic policies and the
	// client networks.
	WithPolicies bool `cbor:",omitempty"`
	WithNetworks bool `cbor:",omitempty"`
	// AwaitZones asks for HasZones in the reply, and makes a blocking query return as soon as any DNS zone exists.
	AwaitZones bool         `cbor:",omitempty"`
	Copy       *CopyRequest `cbor:",omitempty"`
}

// ConfigEntriesReply lists config entries, sorted by kind and name.
type ConfigEntriesReply struct {
	ReadMeta
	Entries  []*configentry.Entry
	HasZones bool `cbor:",omitempty"` // a DNS zone exists; reported only with AwaitZones
	// WithPolicies and WithNetworks echo the request. A secondary takes the list for complete only if both are set.
	WithPolicies bool       `cbor:",omitempty"`
	WithNetworks bool       `cbor:",omitempty"`
	Copy         *CopyReply `cbor:",omitempty" json:"-"`
}
