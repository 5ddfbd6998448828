package condition

import (
	"slices"
	"strings"
	"time"
)

// machineFaults returns the faults of a machine that make its connections fail.
func machineFaults() []Code {
	return []Code{
		"clock-differs", "certificate-not-yet-valid", "server-put-back", "address-lost", "machine-refused", "changes-unconfirmed",
		"root-withheld",
	}
}

// lanSetup returns the mistakes that keep an agent from its own servers.
func lanSetup() []Code {
	return []Code{
		"join-unreachable", "join-refused", "gossip-key-differs", "gossip-key-missing", "no-join-address", "joins-only-itself",
		"server-unreachable", "own-port-unreachable",
	}
}

// wanSetup returns the mistakes that keep a server from other datacenters.
func wanSetup() []Code { return []Code{"wan-join-fails", "datacenter-unreachable", "primary-unknown"} }

// differingSettings returns the differences between agents that make tokens fail.
func differingSettings() []Code {
	return []Code{"primary-is-secondary", "primaries-differ", "acl-modes-differ"}
}

// Setup says why an agent, or a server of its datacenter, is not part of the cluster or federation that its files name. It is the
// body of GET /v1/agent/setup. It travels as CBOR and JSON, so never rename a field of the types in this file.
type Setup struct {
	Findings []SetupFinding
	// Outages says what has happened at the servers' addresses, for each datacenter that has worked and is silent now.
	Outages map[string]string `json:",omitempty" cbor:"-"`
	// Confirmed is set if the agent has no fault, and the servers have confirmed that they reach it.
	Confirmed bool `cbor:"-"`
}

// SetupFinding is the form in which a Condition of the set-up travels.
type SetupFinding struct {
	Code       Code
	Severity   Severity
	Text, Next string
	Subjects   []string  `json:",omitempty"`
	Since      time.Time `json:",omitzero" cbor:"-"`
	Servers    []string  `json:",omitempty"` // that have found it; empty for a finding of the asked agent
}

// Add appends a finding of the asked agent.
func (s *Setup) Add(c Condition) {
	s.Findings = append(s.Findings, SetupFinding{c.Code, c.Severity, c.Text, c.Next(), c.Subjects, c.Since, nil})
}

// Merge adds the findings of a server. It omits those that the asked agent has too, and joins those that several servers have.
func (s *Setup) Merge(found []SetupFinding) {
	for _, f := range found {
		i := slices.IndexFunc(s.Findings, func(have SetupFinding) bool { return have.Code == f.Code && have.Text == f.Text })
		if i < 0 {
			s.Findings = append(s.Findings, f)
		} else if have := &s.Findings[i]; len(have.Servers) > 0 {
			have.Servers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(have.Servers, f.Servers))))
		}
	}
}

// Conditions returns the findings.
func (s *Setup) Conditions() (l List) {
	for _, f := range s.Findings {
		p := Lookup(f.Code, Problem{Code: f.Code, Topic: "joining"}).As(min(max(f.Severity, Advice), Down))
		text := f.Text
		if len(f.Servers) > 0 {
			text += " (found by " + strings.Join(f.Servers, ", ") + ")"
		}
		l = append(l, Condition{Problem: p.Detailed(f.Next).About(f.Subjects...), Text: text, Since: f.Since})
	}
	return l
}

// Causes returns the conditions that no other one explains.
func (l List) Causes() List {
	return slices.DeleteFunc(slices.Clone(l), func(c Condition) bool { return l.CauseOf(c.Problem) != "" })
}
