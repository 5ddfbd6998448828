package intention

import (
	"fmt"
	"strings"
)

// Default decides where no intention applies.
type Default struct {
	Policy   string // default_intention_policy; "" leaves the decision to the ACLs
	ACLAllow bool   // acl.default_policy is allow, or ACLs are off
}

// Allows reports whether connections without an intention are allowed.
func (d Default) Allows() bool { return d.Policy == Allow || d.Policy == "" && d.ACLAllow }

// With combines an agent's default with that of its servers. An agent that lacks a setting
// in its own files must not open what the servers close.
func (d Default) With(servers Default) Default {
	if d.Policy == "" {
		d.Policy = servers.Policy
	}
	d.ACLAllow = d.ACLAllow && servers.ACLAllow
	return d
}

// Decision is the verdict on connections from one service to another.
type Decision struct {
	Allowed bool
	// Matched reports that an intention decided, and not Default.
	Matched bool
	// Intentions are those that apply, the deciding one first. They are left out for a token
	// that may not read them.
	Intentions []*Intention `json:",omitempty"`
	Default    Default
}

// Decide decides a connection at layer 4. all is sorted by precedence, as Of returns it.
// Layer 7 intentions deny, because a connection shows no requests.
func Decide(all []*Intention, source, destination string, fallback Default) Decision {
	d := Decision{Allowed: fallback.Allows(), Default: fallback}
	for _, i := range all {
		if !i.From(source) || !i.To(destination) {
			continue
		}
		d.Intentions = append(d.Intentions, i)
		allows := i.Action == Allow && !i.Layer7()
		// Names that differ only in case have equal precedence; deny wins then.
		if first := d.Intentions[0]; !d.Matched || i.Precedence == first.Precedence && !allows {
			d.Intentions[0], d.Intentions[len(d.Intentions)-1] = i, first
			d.Allowed, d.Matched = allows, true
		}
	}
	return d
}

// WithDefault returns the decision under another default.
func (d Decision) WithDefault(fallback Default) Decision {
	if d.Default = fallback; !d.Matched {
		d.Allowed = fallback.Allows()
	}
	return d
}

// Reason returns the text of /v1/agent/connect/authorize.
func (d Decision) Reason() string {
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

// Why names the deciding intention or default, for log lines and consul explain.
func (d Decision) Why() string {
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
