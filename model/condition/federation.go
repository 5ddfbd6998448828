package condition

import (
	"strings"
	"time"
)

// Overview describes all datacenters as one server sees them. It is the body of GET /v1/operator/federation/status.
// It travels as CBOR and JSON, so never rename a field of the types in this file.
type Overview struct {
	Server      string // node name of the answering server
	Datacenter  string // its datacenter
	Primary     string
	Follows     bool              // the answering server follows a cluster of Consul
	Datacenters []Datacenter      // the own datacenter, then the others by name
	Links       []ServerLink      // of all servers of the own datacenter
	Problems    []ReportedProblem // of all servers of the own datacenter, those of their links included
	Notes       []string          // say why a part of the overview is missing
}

// Datacenter describes one datacenter. A pointer is nil if the value is not known.
type Datacenter struct {
	Datacenter    string
	State         State
	Path          Path
	ViaDatacenter string `json:",omitempty"` // the datacenter of the relay
	ViaServer     string `json:",omitempty"` // the node name of the relay
	RTT           *time.Duration
	NamesAge      *time.Duration // time since its names were last confirmed
	Primary       string         // the datacenter that it names as its primary; "" if it has not answered
	Replication   *Replication   // nil also in a primary datacenter
}

// State says whether the names of a datacenter are current.
type State string

// The values of State.
const (
	StateOK         State = "ok"
	StateStale      State = "stale"      // its names are not current, and it is not lost yet
	StateLost       State = "lost"       // failover passes over it
	StateRecovering State = "recovering" // its names are current again, and failover still passes over it
	StateNoLeader   State = "no leader"  // only for the own datacenter
)

// Current reports whether the datacenter's names are current.
func (s State) Current() bool {
	return s == StateOK || s == StateRecovering
}

// Severity says how bad the state is.
func (s State) Severity() Severity {
	switch s {
	case StateOK:
		return OK
	case StateRecovering:
		return Advice
	case StateLost, StateNoLeader:
		return Down
	}
	return Degraded
}

// Path says how a server gets the names of a datacenter.
type Path string

// The values of Path.
const (
	PathNone    Path = "none"
	PathLocal   Path = "local"
	PathDirect  Path = "direct"
	PathLink    Path = "link"
	PathRelayed Path = "relayed"
	// PathForwarded is a connection of its own that a hub forwards.
	PathForwarded Path = "forwarded"
)

// Replication describes how a secondary datacenter copies from its primary.
type Replication struct {
	Lag     time.Duration // the longest among the kinds of data; 0 while the primary answers
	Failing []string      `json:",omitempty"` // the kinds whose last request failed, such as "ACL tokens"
	Stopped bool          // the primary does not hold the data that were copied from it
}

// Link describes a connection that a server keeps with a server of another datacenter, or tries to make.
type Link struct {
	Address    string // the address that is dialed, or from which the other server has dialed
	Datacenter string // "" if no server has answered yet
	Server     string // the other server's node name; "" if none has answered yet
	Incoming   bool   // the other server has dialed
	Up         bool
	RTT        time.Duration
	Sent       uint64 // bytes, including TLS, since the connection was made
	Received   uint64
	Gossip     uint64 // the part of Sent and Received that is WAN gossip
	Problem    string `json:",omitempty"` // one line with the cause and what to do; a link that is up can have one too
}

// ServerLink is a Link of a server of the own datacenter.
type ServerLink struct {
	Link
	LocalServer string
}

// FederationProblem is a fault between datacenters that an operator must correct.
type FederationProblem struct {
	Datacenter string // the remote datacenter that it concerns; "" if that is not known
	Text       string // one line with the cause and what to do
}

// ReportedProblem is a FederationProblem with the servers of the own datacenter that have found it.
type ReportedProblem struct {
	FederationProblem
	Servers []string `json:",omitempty"`
}

// String returns the problem as one line for operators.
func (p ReportedProblem) String() string {
	text := p.Text
	if p.Datacenter != "" {
		text = p.Datacenter + ": " + text
	}
	if len(p.Servers) > 0 {
		text += " (found by " + strings.Join(p.Servers, ", ") + ")"
	}
	return text
}

// Conditions names the remote datacenters whose names are not current, and the problems that the servers have found.
func (o *Overview) Conditions() (l List) {
	for _, dc := range o.Datacenters {
		switch dc.State {
		case StateRecovering:
			l.Add(dc.State.Severity(), "wan", "wait ten seconds; if it is lost again, check the path to it",
				"%s is back, and failover still passes over it", dc.Datacenter)
		case StateStale, StateLost:
			age := "have never been current"
			if dc.NamesAge != nil {
				age = "are " + dc.NamesAge.Round(time.Second).String() + " old"
			}
			l.Add(dc.State.Severity(), "wan", "check its servers, its leader and the path to it; consul federation status shows all datacenters",
				"%s is %s: its names %s at server %s", dc.Datacenter, dc.State, age, o.Server)
		}
	}
	for _, problem := range o.Problems {
		l.Add(Degraded, "wan", "do as the line says, and check again with: consul federation status", "%s",
			strings.ReplaceAll(problem.String(), "\n", `\n`))
	}
	if remote := len(o.Datacenters) - 1; remote > 0 && len(l) == 0 {
		l.Add(OK, "wan", "", "the names of all remote datacenters (%d) are current at server %s", remote, o.Server)
	}
	return l
}
