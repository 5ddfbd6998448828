package promotion

import "time"

// Outcome is the result of a promotion or of its dry run. It is the response body of /v1/operator/federation/promote.
type Outcome struct {
	Datacenter string
	Former     string // the primary before the request; equal to Datacenter if that was the primary already
	Promoted   bool   // false after a dry run, and if there was nothing to do
	Needed     bool   // false if Datacenter is already the primary, and no datacenter disputes that
	// Handover is set if the former primary is reachable. Its last changes are then replicated before the promotion.
	Handover bool
	Copies   []Copies
	Others   []Follower
	Warnings []string
}

// Copies describes a datacenter's replicated objects of one kind.
type Copies struct {
	What  string // such as "ACL tokens"
	Count int
	CopyAge
}

// CopyAge says how long ago the primary last confirmed that replicated objects were current.
type CopyAge struct {
	Age time.Duration
	// AtLeast is set if the current leader has never reached the primary. Age is then a lower bound: the time since the leader's
	// election.
	AtLeast bool
}

// Follower is another datacenter's answer to a promotion.
type Follower struct {
	Datacenter string
	Answers    bool
	Follows    bool     // the datacenter accepts the promotion, or in a dry run would accept it
	Reason     string   `json:",omitempty"` // why a reachable datacenter refuses the promotion
	Copies     *CopyAge `json:",omitempty"` // age of its oldest replicated data; nil if not reported
}
