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
	// Release 0.8.0 sends some traffic policies in Newer or Threshold instead of Put; see Unguarded.
	Newer, Threshold *configentry.Entry `cbor:",omitempty"`
}

// Unguarded returns the request with its entry in Put. Delete this when 0.8.0 is no longer supported.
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
	// WithPolicies and WithNetworks are set by replication. They say that the secondary knows traffic policies and client networks,
	// and the primary refuses it otherwise.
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
