package rpc

import (
	"slices"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
)

// The time limits of an inquiry. Each level leaves the one below it the time to answer.
const (
	AgentAnswerTime      = time.Second
	ServerAnswerTime     = 2 * time.Second
	PeerAnswerTime       = 2500 * time.Millisecond
	DatacenterAnswerTime = 4 * time.Second
)

var (
	// InquireDatacenter makes the leader ask all members of its datacenter. It needs node:read for all nodes.
	InquireDatacenter = Method[InquiryRequest, InquiryReply]{Name: "Inquiry.Datacenter", Idempotent: true, Takes: PeerAnswerTime}
	// InquireServer makes a server ask itself and its client agents. Only the servers of its datacenter may call it.
	InquireServer = Method[InquiryRequest, ServerInquiryReply]{Name: "Inquiry.Server", Idempotent: true, Takes: ServerAnswerTime}
)

// Question is what an inquiry asks. Question, Answer and Tally have one field for each kind of question.
type Question struct {
	Arrival []arrival.Change  `cbor:",omitempty"`
	Lookups *lookups.Question `cbor:",omitempty"`
}

// IsValid reports whether q is within the limits.
func (q *Question) IsValid() bool {
	return len(q.Arrival) <= arrival.MaxChanges && (q.Lookups == nil || len(q.Lookups.Keys) <= lookups.MaxKeys) &&
		!slices.ContainsFunc(q.Arrival, func(c arrival.Change) bool { return max(len(c.Services), len(c.Moves.Names)) > arrival.MaxServices })
}

// Answer is what one agent says.
type Answer struct {
	// Cause is set if there is no answer.
	Cause   inquiry.Cause    `cbor:",omitempty"`
	Arrival []arrival.Answer `cbor:",omitempty"`
	Lookups *lookups.Answer  `cbor:",omitempty"`
	// NodeID is set by the server that has received the answer.
	NodeID string `cbor:"-"`
}

// Tally combines the answers of many agents.
type Tally struct {
	Arrival []arrival.Tally `cbor:",omitempty"`
	Lookups *lookups.Tally  `cbor:",omitempty"`
}

// NewTally returns the Tally of no answers to q.
func (q *Question) NewTally() Tally {
	t := Tally{Arrival: make([]arrival.Tally, len(q.Arrival))}
	if q.Lookups != nil {
		t.Lookups = new(lookups.Tally)
	}
	return t
}

// Add counts the answer of a node. It reports false, and counts nothing, if the answer does not fit the question.
func (t *Tally) Add(node string, server bool, a Answer) bool {
	if a.Cause != "" || len(a.Arrival) != len(t.Arrival) || (a.Lookups == nil) != (t.Lookups == nil) {
		return false
	}
	if a.Lookups != nil {
		t.Lookups.Add(node, server, a.Lookups)
	}
	for i, answer := range a.Arrival {
		t.Arrival[i].Add(node, server, answer)
	}
	return true
}

// Merge is like Add for another Tally.
func (t *Tally) Merge(o Tally) bool {
	if len(o.Arrival) != len(t.Arrival) || (o.Lookups == nil) != (t.Lookups == nil) {
		return false
	}
	if o.Lookups != nil {
		t.Lookups.Merge(o.Lookups)
	}
	for i, tally := range o.Arrival {
		t.Arrival[i].Merge(tally)
	}
	return true
}

// Audience selects the members that are asked. The zero value selects all.
type Audience struct {
	OnlyServers bool            `cbor:",omitempty"`
	Nodes       map[string]bool `cbor:",omitempty"` // by folded name
}

// Has reports whether a member is asked.
func (a Audience) Has(node string, server bool) bool {
	return (server || !a.OnlyServers) && (len(a.Nodes) == 0 || a.Nodes[node])
}

// InquiryRequest asks some members of a datacenter a question.
type InquiryRequest struct {
	Target
	Question Question
	Audience Audience
	// Exact is always set, because release 0.8.0 otherwise omits the names in InquiryReply. Delete this when 0.8.0 is no longer supported.
	Exact bool `cbor:",omitempty"`
}

// InquiryReply accounts for every member in the audience. All node names are folded.
type InquiryReply struct {
	Members int          // the size of the audience
	Servers []string     // the members that are servers
	Gaps    inquiry.Gaps // the members without an answer
	Tally   Tally
	// Exact is set by every supported release. A reply without it lacks the fields below, and is refused.
	Exact    bool     `cbor:",omitempty"`
	Answered []string `cbor:",omitempty"`
	// Roster lists all members that have not left, also those outside the audience. It is empty if the audience lists nodes.
	Roster []string `cbor:",omitempty"`
	// Agents identifies the members in Roster and in Answered.
	Agents map[string]inquiry.Agent `cbor:",omitempty"`
	// Namesakes lists all agents that have answered under a name, if one of them is not the member in Agents.
	Namesakes map[string][]inquiry.Agent `cbor:",omitempty"`
	// Enrolled has the enrolled machines among Gaps.
	Enrolled map[string]inquiry.Enrolled `cbor:",omitempty"`
	// Left joins the lists of all servers, because a server that has restarted knows no earlier departures.
	Left []string `cbor:",omitempty"`
}

// Answerers returns the agents that have answered under a name in Answered.
func (r *InquiryReply) Answerers(node string) []inquiry.Agent {
	if all := r.Namesakes[node]; len(all) > 0 {
		return all
	}
	return []inquiry.Agent{r.Agents[node]}
}

// ServerInquiryReply accounts for one server and the client agents that are connected to it. All node names are folded.
type ServerInquiryReply struct {
	Answered []string
	Gaps     inquiry.Gaps
	Tally    Tally
	// IDs has the node IDs of the agents in Answered.
	IDs map[string][]string `cbor:",omitempty"`
	// Left lists the members that may have left within the period of a question about lookups.
	Left []string `cbor:",omitempty"`
}
