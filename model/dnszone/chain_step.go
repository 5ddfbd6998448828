package dnszone

import "fmt"

// This file defines the steps that explain how a DNS name was resolved. The CLI and the web UI print them.

// StepSource says where the answer for a name came from.
type StepSource string

const (
	FromCatalog     StepSource = "catalog"
	FromWritable    StepSource = StepSource(Writable)
	FromSecondary   StepSource = StepSource(Secondary)
	FromForwarded   StepSource = StepSource(Forwarded)
	FromDelegation  StepSource = "delegation"
	FromRecursors   StepSource = "recursors"
	FromException   StepSource = "exception"    // the recursors, because the zone is forwarded to them
	FromFallThrough StepSource = "fall-through" // the recursors, because the zone lacks the name
	FromSpecialUse  StepSource = "special-use"  // the agent, because the name is reserved
)

// ChainStep describes how one name in a CNAME chain was answered. Names that an upstream server resolved in a single answer share
// one step.
type ChainStep struct {
	Name, Type string
	Source     StepSource
	Zone       string `json:",omitempty"` // the DNS zone, or the name that is delegated
	InFile     bool   `json:",omitempty"` // the agent's configuration forwards the zone
	ServerOf   string `json:",omitempty"` // if set, Name is not part of the chain but was resolved to find a server for this zone
	Status     string // the response code

	// The following fields are set if the answer comes from an upstream DNS server.
	Server string `json:",omitempty"` // the server that answered, now or when the answer was cached
	Error  string `json:",omitempty"` // why no server answered
	Cache  string `json:",omitempty"` // "miss", "hit" or "stale"
	Age    int    `json:",omitempty"` // seconds since the server answered
	Left   int    `json:",omitempty"` // seconds until the cached answer expires

	Reads []StepRead `json:"-"` // the objects that the agent read to answer a CNAME target
}

// StepRead is a DNS zone, a service or a node that an answer depends on.
type StepRead struct {
	Kind string // same values as authdns.Lookup.Kind
	Name string // the name that ACL rules are matched against
}

// Asked reports whether the step was left to upstream DNS servers, including answers from the cache.
func (s ChainStep) Asked() bool { return s.Cache != "" }

// Who returns a human-readable description of the step's source.
func (s ChainStep) Who() string {
	who := string(s.Source)
	switch s.Source {
	case FromWritable, FromSecondary, FromForwarded:
		who += " zone " + s.Zone
	case FromDelegation:
		who += " of " + s.Zone
	case FromException:
		who = "recursors, by the exception " + s.Zone
	case FromFallThrough:
		who = "recursors, because zone " + s.Zone + " falls through"
	case FromSpecialUse:
		who = "this agent, as a special-use name"
	case FromCatalog, FromRecursors:
	}
	if s.InFile {
		who += " in this agent's file"
	}
	if s.ServerOf != "" {
		who += ", to find a server of " + s.ServerOf
	}
	return who
}

// CacheText describes the step's cache status, or returns "" if no upstream server was involved.
func (s ChainStep) CacheText() string {
	switch {
	case s.Cache == "hit":
		return fmt.Sprintf("hit, %d s old, %d s left", s.Age, s.Left)
	case s.Cache == "stale":
		return fmt.Sprintf("stale, %d s old", s.Age)
	case s.Left > 0:
		return fmt.Sprintf("miss, kept for %d s", s.Left)
	case s.Asked():
		return "miss, not kept"
	}
	return ""
}
