package condition

import (
	"fmt"
	"strings"
	"time"
)

// Overview describes all datacenters as one server sees them. It is the body of GET /v1/operator/federation/status.
// It travels as CBOR and JSON, so never rename a field of the types in this file.
type Overview struct {
	Server      string // node name of the answering server
	Datacenter  string // the answering server's datacenter
	Primary     string
	Follows     bool              // the answering server follows a HashiCorp Consul cluster
	Datacenters []Datacenter      // the local datacenter first, then the remote ones by name
	Links       []ServerLink      // the links of all local servers
	Problems    []ReportedProblem // problems found by any local server, including link problems
	Notes       []string          // reasons why parts of the overview are missing
}

// Datacenter describes one datacenter. A pointer is nil if the value is not known.
type Datacenter struct {
	Datacenter    string
	State         State
	Path          Path
	ViaDatacenter string `json:",omitempty"` // the datacenter of the relay
	ViaServer     string `json:",omitempty"` // the node name of the relay
	RTT           *time.Duration
	NamesAge      *time.Duration // time since this datacenter's catalog data was last confirmed as current
	Primary       string         // the primary according to this datacenter; "" if it has not answered
	Replication   *Replication   // always nil for the primary datacenter
}

// State says whether a server's copy of a datacenter's catalog data is current.
type State string

const (
	StateOK         State = "ok"
	StateStale      State = "stale"      // the data is stale, but the datacenter does not count as lost yet
	StateLost       State = "lost"       // failover skips the datacenter
	StateRecovering State = "recovering" // the data is current again, but failover still skips the datacenter
	StateNoLeader   State = "no leader"  // only for the local datacenter
)

// Current reports whether the datacenter's catalog data is current.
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

// Path is the route by which a server receives a datacenter's catalog data.
type Path string

const (
	PathNone    Path = "none"
	PathLocal   Path = "local"
	PathDirect  Path = "direct"
	PathLink    Path = "link"
	PathRelayed Path = "relayed"
	// PathForwarded is an end-to-end connection to the remote server that a hub forwards.
	PathForwarded Path = "forwarded"
)

// Replication is the status of a secondary datacenter's replication from the primary.
type Replication struct {
	Lag     time.Duration // the largest lag of any replicated kind; 0 while the primary answers
	Failing []string      `json:",omitempty"` // the kinds whose last request failed, such as "ACL tokens"
	Stopped bool          // replication has stopped because the primary no longer has the data that was replicated
	Error   string        `json:",omitempty" cbor:",omitempty"` // of one failing kind, preferably a denied one
	Denied  bool          `json:",omitempty" cbor:",omitempty"` // the primary has refused the replication token
}

// Link describes a persistent connection to a server in another datacenter. The connection may be down.
type Link struct {
	Address    string // the dialed address, or the peer's address if Incoming
	Datacenter string // "" if no server has answered yet
	Server     string // the other server's node name; "" if none has answered yet
	Incoming   bool   // the other server has dialed
	Up         bool
	RTT        time.Duration
	Sent       uint64 // bytes, including TLS, since the connection was made
	Received   uint64
	Gossip     uint64 // the part of Sent and Received that is WAN gossip
	Problem    string `json:",omitempty"` // one line with the cause and the remedy; can be set even if Up
}

// ServerLink is a Link together with the local server that holds it.
type ServerLink struct {
	Link
	LocalServer string
}

// FederationProblem is the form in which a Condition between datacenters travels.
type FederationProblem struct {
	Datacenter string // the affected remote datacenter; "" if unknown
	Text       string // one line with the cause and what to do
	Code       Code   `json:",omitempty"`
	Value      string `json:",omitempty"`                   // for the placeholder in the problem's remedy
	Brief      string `json:",omitempty"`                   // Text without its advice, for reports that print the problem's remedy
	Steps      string `json:",omitempty" cbor:",omitempty"` // replaces that remedy
}

// Advising returns p with advice at the end of its text.
func (p FederationProblem) Advising(format string, args ...any) FederationProblem {
	p.Brief, p.Text = p.Text, p.Text+fmt.Sprintf(format, args...)
	return p
}

// Problem returns the declared problem with the values of this occurrence.
func (p FederationProblem) Problem() Problem {
	problem := Lookup(p.Code, FederationOther).With(p.Value)
	if p.Datacenter != "" && problem.Code != PrimaryLostData.Code { // that one concerns every datacenter
		problem = problem.About(p.Datacenter)
	}
	if p.Steps != "" {
		problem = problem.Detailed(p.Steps)
	}
	return problem
}

// ReportedProblem is a FederationProblem together with the local servers that reported it.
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

// Conditions reports each remote datacenter that is stale, lost or recovering, and each problem that the servers have found.
func (o *Overview) Conditions() (l List) {
	for _, dc := range o.Datacenters {
		switch dc.State {
		case StateRecovering:
			l.Add(DatacenterRecovering, "%s is back, but failover still skips it", dc.Datacenter)
		case StateStale, StateLost:
			age := "have never been current"
			if dc.NamesAge != nil {
				age = "are " + dc.NamesAge.Round(time.Second).String() + " old"
			}
			problem := DatacenterLost
			if dc.State == StateStale {
				problem = DatacenterStale
			}
			l.Add(problem.About(dc.Datacenter), "%s is %s: its names %s at server %s", dc.Datacenter, dc.State, age, o.Server)
		}
	}
	for _, problem := range o.Problems {
		p := problem.Problem()
		if problem.Brief != "" && p.Code != FederationOther.Code {
			problem.Text = problem.Brief
		}
		l.Add(p, "%s", strings.ReplaceAll(problem.String(), "\n", `\n`))
	}
	if remote := len(o.Datacenters) - 1; remote > 0 && len(l) == 0 {
		l.Pass("wan", "the names of all remote datacenters (%d) are current at server %s", remote, o.Server)
	}
	return l
}
