package intention

import (
	"fmt"
	"strings"
	"time"
)

// Default is the policy for connections that match no intention.
type Default struct {
	Policy   string // default_intention_policy; "" leaves the decision to the ACLs
	ACLAllow bool   // acl.default_policy is allow, or ACLs are off
}

// Allows reports whether connections without an intention are allowed.
func (d Default) Allows() bool { return d.Policy == Allow || (d.Policy == "" && d.ACLAllow) }

// With combines an agent's default with its servers' default. If the agent's config omits a setting, the agent thus still denies
// what the servers deny.
func (d Default) With(servers Default) Default {
	if d.Policy == "" {
		d.Policy = servers.Policy
	}
	d.ACLAllow = d.ACLAllow && servers.ACLAllow
	return d
}

// Decision says whether one service may connect to another, and why.
type Decision struct {
	Allowed bool
	// Matched is true if an intention decided, and false if Default did.
	Matched bool
	// Intentions lists the matching intentions, starting with the one that decided. It is omitted
	// if the token may not read them.
	Intentions []*Intention `json:",omitempty"`
	Default    Default
	// TrialUntil is when the destination's running trial ends. A trial is a dry run of the intentions, in which denied connections
	// are let through. Allowed stays false for such connections; OnTrial detects them.
	TrialUntil *time.Time `json:",omitempty"`
}

// Decide authorizes a connection at layer 4. The intentions must be sorted by precedence, as
// returned by Of. Layer 7 intentions count as deny, because requests are not visible at layer 4.
func Decide(all []*Intention, source, destination string, fallback Default) Decision {
	d := Decision{Allowed: fallback.Allows(), Default: fallback}
	for _, i := range all {
		if !i.From(source) || !i.To(destination) {
			continue
		}
		d.Intentions = append(d.Intentions, i)
		allows := i.Action == Allow && !i.Layer7()
		// Names that differ only in case have equal precedence. In such a tie, deny wins.
		if first := d.Intentions[0]; !d.Matched || (i.Precedence == first.Precedence && !allows) {
			d.Intentions[0], d.Intentions[len(d.Intentions)-1] = i, first
			d.Allowed, d.Matched = allows, true
		}
	}
	return d
}

// WithDefault returns d re-evaluated with fallback as the default policy.
func (d Decision) WithDefault(fallback Default) Decision {
	d.Default = fallback
	if !d.Matched {
		d.Allowed = fallback.Allows()
	}
	return d
}

// Reason returns the explanation that /v1/agent/connect/authorize reports for d.
func (d Decision) Reason() string {
	if d.OnTrial() {
		return fmt.Sprintf("On trial until %s, otherwise denied: %s", Trial{*d.TrialUntil}, d.reason())
	}
	return d.reason()
}

func (d Decision) reason() string {
	switch {
	case !d.Matched && d.Default.Policy != "":
		return "Default intention policy"
	case !d.Matched:
		return "Default behavior configured by ACLs"
	case len(d.Intentions) == 0:
		return "Matched an intention that the token may not read"
	}
	i := d.Intentions[0]
	layer, what := 4, "Action: "+strings.ToUpper(i.Action)
	if i.Layer7() {
		layer, what = 7, fmt.Sprintf("Permissions: %d", len(i.Permissions))
	}
	return fmt.Sprintf("Matched L%d intention: %s/%s => %s/%s (Precedence: %d, %s)",
		layer, i.SourceNS, i.SourceName, i.DestinationNS, i.DestinationName, i.Precedence, what)
}

// Why describes the intention or default that decided d, for logs and "consul explain".
func (d Decision) Why() string {
	if d.OnTrial() {
		return fmt.Sprintf("%s; a trial lets the connection through until %s", d.why(), Trial{*d.TrialUntil})
	}
	return d.why()
}

func (d Decision) why() string {
	switch {
	case !d.Matched && d.Default.Policy != "":
		return "no intention applies, and default_intention_policy is " + d.Default.Policy
	case !d.Matched && d.Allowed:
		return "no intention applies, and ACLs are off or acl.default_policy is allow"
	case !d.Matched:
		return "no intention applies, and acl.default_policy is deny"
	case len(d.Intentions) == 0:
		return "an intention that the token may not read"
	case d.Intentions[0].Layer7():
		return fmt.Sprintf("intention %s, which counts as deny for a whole connection", d.Intentions[0])
	}
	return fmt.Sprintf("intention %s", d.Intentions[0])
}
