package rpc

import (
	"time"

	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
)

// The time limits of the two steps of LookupsReport.
const (
	LookupsSiteTime = 3 * time.Second
	LookupsAskTime  = 12 * time.Second
)

// All these operations need operator:write. The leader that serves LookupsReport calls the others with its user's token, which must
// also read all nodes and services there.
var (
	LookupsReport = Method[LookupsRequest, lookups.Report]{Name: "Lookups.Report", Idempotent: true, Takes: LookupsSiteTime + LookupsAskTime}
	// LookupsSite describes the names of a datacenter.
	LookupsSite = Method[LookupsSiteRequest, lookups.Site]{Name: "Lookups.Site", Idempotent: true}
	// LookupsAsk asks the members of a datacenter.
	LookupsAsk = Method[LookupsAskRequest, LookupsAskReply]{Name: "Lookups.Ask", Idempotent: true, Takes: LookupsAskTime}
)

// LookupsRequest asks the leader of the caller's datacenter for a report on the whole federation.
type LookupsRequest struct {
	Target
	Request lookups.Request
}

// LookupsSiteRequest asks for a lookups.Site.
type LookupsSiteRequest struct {
	Target
	Period     time.Duration
	KnownZones []uint64 // the fingerprints of the zones whose links the caller has
}

// LookupsAskRequest carries a question for all members of a datacenter.
type LookupsAskRequest struct {
	Target
	Question lookups.Question
	Exact    bool           `cbor:",omitempty"` // as in InquiryRequest
	Ignore   inquiry.Ignore `cbor:",omitempty"` // only for LookupsAskReply.Matched
}

// LookupsAskReply accounts for every member. All node names are folded.
type LookupsAskReply struct {
	Answered int
	Gaps     inquiry.Gaps
	Tally    lookups.Tally
	Services map[string][]string // of the nodes that have rows
	Exact    bool                `cbor:",omitempty"` // as in InquiryReply
	// Matched lists the patterns of the request that match an agent that has answered.
	Matched []string `cbor:",omitempty"`
	// Enrolled is that of InquiryReply.
	Enrolled map[string]inquiry.Enrolled `cbor:",omitempty"`
}
