// Package situation finds what is wrong in a datacenter. "consul status", the Overview of the web UI and "consul doctor" show the
// result.
package situation

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
)

// The HTTP routes of the Report.
const (
	Path      = "/v1/agent/status"
	ProbePath = Path + "/probe" // see Question.Probe
	NamePath  = Path + "/name/" // followed by Question.Name
)

// State is the severity of a finding.
type State string

const (
	Down           = State(summary.Down)
	Degraded       = State(summary.Degraded)
	Unknown  State = "unknown" // something could not be checked
	Note     State = "note"    // nothing fails, but an operator should know
	Healthy        = State(summary.Healthy)
)

func (s State) rank() int { return slices.Index([]State{Down, Degraded, Unknown, Note, Healthy}, s) }

func stateOf(s condition.Severity) State {
	return [...]State{Healthy, Note, Unknown, Degraded, Down}[s]
}

// Topics of the findings that do not come from a Component.
const (
	TopicServers  = "servers"
	TopicChecks   = "checks"
	TopicWAN      = "wan"
	TopicToken    = "token"
	TopicPolicy   = "policy"
	TopicRemovals = "removals"
)

// Report is the body of GET /v1/agent/status.
type Report struct {
	Datacenter  string
	State       State // that of the worst finding; notes leave it Healthy
	Servers     Servers
	Services    *summary.Counts `json:",omitempty"` // nil if they were not counted
	Nodes       int
	Datacenters int       // the number of other datacenters
	Findings    []Finding // the worst first
	Impacts     []Impact  `json:",omitempty"` // for the first services that are down
	Detail      *Detail   `json:",omitempty"`
}

// Servers describes the voters of a datacenter.
type Servers struct {
	Reached, Leader bool
	Voters          int
	Checked         bool     // Dead is known
	Dead            []string `json:",omitempty"`
}

// Finding is the form in which a report carries a condition.
type Finding struct {
	Code       condition.Code
	Cause      condition.Code `json:",omitempty"` // of another finding that explains this one
	State      State
	Topic      string
	Title      string `json:",omitempty"` // the headline for a fault
	Subject    string // the affected services or nodes, or else the topic
	Text, Next string
	Since      time.Time `json:",omitzero"`
	Earlier    bool      `json:",omitempty"` // the failure began at an unknown time before Since
	Mass       bool      `json:",omitempty"` // so much fails at once that a check or the network is the likely cause
	// Down and Degraded list all services that a failing check affects, and Reason is Text without them. They are set if a few are down.
	Down, Degraded []string `json:",omitempty"`
	Reason         string   `json:",omitempty"`

	problem condition.Problem
}

// NewFinding returns the finding for an occurrence of a problem. The title may be empty.
func NewFinding(p condition.Problem, title, text string) Finding {
	return Finding{problem: p, Title: title, Text: text}.completed()
}

// completed returns f with the fields that follow from its problem.
func (f Finding) completed() Finding {
	p := f.problem
	f.Code, f.State, f.Topic, f.Subject, f.Next = p.Code, stateOf(p.Severity), p.Topic, cmp.Or(f.Subject, p.Topic), p.Next()
	if f.State == Note {
		f.Title = ""
	}
	return f
}

// Causes returns the findings that no other finding explains.
func (r *Report) Causes() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Cause != "" })
}

// Detail describes one service or node.
type Detail struct {
	Name      string
	Node      bool
	Verdict   summary.Verdict `json:",omitempty"` // empty if the catalog could not be read, or lacks the name
	Instances []Instance      `json:",omitempty"` // the failing ones first
	Answers   map[string]int  `json:",omitempty"` // how many instances get this agent's lookups, by datacenter
}

// Instance is an instance with the output of its worst check.
type Instance struct {
	Node, ID, Address string
	Status            catalog.Status
	Output            string `json:",omitempty"`
}
