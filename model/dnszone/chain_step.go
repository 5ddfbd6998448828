package dnszone

import "fmt"

// This file has the steps of an explanation, which commands and the web UI print.

// StepSource says who answers a name.
type StepSource string

// The values of StepSource.
const (
	FromCatalog     StepSource = "catalog"
	FromWritable    StepSource = StepSource(Writable)
	FromSecondary   StepSource = StepSource(Secondary)
	FromForwarded   StepSource = StepSource(Forwarded)
	FromDelegation  StepSource = "delegation"
	FromRecursors   StepSource = "recursors"
	FromException   StepSource = "exception"    // the recursors, because the zone is forwarded to them
	FromFallThrough StepSource = "fall-through" // the recursors, because the zone lacks the name
)

// ChainStep says how one name of a chain was answered. The names that other servers have resolved in one answer are one step.
type ChainStep struct {
	Name, Type string
	Source     StepSource
	Zone       string `json:",omitempty"` // the DNS zone, or the name that is delegated
	InFile     bool   `json:",omitempty"` // the agent's configuration forwards the zone
	ServerOf   string `json:",omitempty"` // the name is not in the chain, but is that of a server of this zone
	Status     string // the response code

	// These are set if other servers were asked.
	Server string `json:",omitempty"` // who has answered, now or when the answer was cached
	Error  string `json:",omitempty"` // why none has answered
	Cache  string `json:",omitempty"` // "miss", "hit" or "stale"
	Age    int    `json:",omitempty"` // seconds since the server answered
	Left   int    `json:",omitempty"` // seconds until the cached answer expires

	Reads []StepRead `json:"-"` // what the agent has read for a name that the chain has led to
}

// StepRead is a DNS zone, a service or a node that an answer depends on.
type StepRead struct {
	Kind string // as in authdns.Lookup
	Name string // as ACL rules have it
}

// Asked reports whether the step belongs to other servers.
func (s ChainStep) Asked() bool { return s.Cache != "" }

// Who names the step's source in words.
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

// CacheText describes the cache's part, or returns "".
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
