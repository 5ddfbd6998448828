package lookups

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/inquiry"
)

const (
	// Path is the route that returns a Report.
	Path = "/v1/lookups"
	// DefaultSince is the period of a Request that names none.
	DefaultSince = 30 * 24 * time.Hour
	// MaxNames limits Request.Names, and MaxListed the names and the users of a Report.
	MaxNames, MaxListed = 500, 20_000
	// Limits says what no Report covers.
	Limits = "Machines that left and that gossip has forgotten are not covered, nor programs that keep a connection or an address."
)

// Request asks either who has looked up some names, or which names had no lookup.
type Request struct {
	Names []string
	// Brief leaves out Report.Users. The name of a zone then means its apex instead of all its names.
	Brief   bool
	Unasked bool
	Zone    string // narrows Unasked
	// In narrows services, nodes and queries to those of one datacenter. The agents of all datacenters are asked in any case.
	In     string
	Since  time.Duration
	Ignore inquiry.Ignore `cbor:",omitempty"`
}

// Validate returns an error for a request that cannot be answered as it is meant.
func (r *Request) Validate() error {
	const longestName = 1024
	switch {
	case r.Unasked == (len(r.Names) > 0):
		return fault.Newf(fault.Invalid, "give either a name or the option unasked")
	case r.Zone != "" && !r.Unasked:
		return fault.Newf(fault.Invalid, "the option zone needs the option unasked; for the users of a zone, give it as the name")
	case r.Zone != "" && r.In != "":
		return fault.Newf(fault.Invalid, "a zone belongs to all datacenters: leave out the datacenter")
	case len(r.Names) > MaxNames, len(r.Names) > 1 && !r.Brief:
		return fault.Newf(fault.Invalid, "give one name, or up to %d with the option brief", MaxNames)
	case slices.ContainsFunc(r.Names, func(name string) bool { return name == "" || len(name) > longestName }):
		return fault.Newf(fault.Invalid, "a name must have 1 to %d characters", longestName)
	case r.Since < time.Second || r.Since > Retention:
		return fault.Newf(fault.Invalid, "the period must be between 1s and %s, which is how long agents remember a lookup", Span(Retention))
	}
	return r.Ignore.Validate()
}

// Report answers a Request.
type Report struct {
	Complete    bool // Unknown is empty
	Time, Since time.Time
	Agents      int // have answered
	// Names has an element for each name of the request, or for each name without a lookup.
	Names []Use
	// Checked and Unasked count the names of a request with Unasked.
	Checked, Unasked int    `json:",omitempty"`
	Users            []User // the most recent ones come first
	// Listed is the time of the last read that has listed all services, if it matters.
	Listed  time.Time `json:",omitzero"`
	Unknown []Gap
	// Ignored lists the gaps that Request.Ignore waives.
	Ignored []Gap
	Notes   []string `json:",omitempty"` // have no effect on Complete
}

// Use sums up the lookups of a name, and of the names that lead to it.
type Use struct {
	Name                string
	Agents, Datacenters int
	Last                time.Time `json:",omitzero"` // may lie before Report.Since
	ReferredToBy        []string  `json:",omitempty"`
	Unknown             int       // counts the agents, datacenters and names of the gaps that concern this name
}

// User is an agent at which a name was looked up in one way.
type User struct {
	Node, Datacenter string
	OtherMachines    bool
	Addresses        []netip.Addr `json:",omitempty"`
	MoreAddresses    bool         `json:",omitempty"`
	By               string       // DNS or HTTP
	Name             string
	Last             time.Time
	Services         []string `json:",omitempty"` // of the agent's node
}

// From describes the clients.
func (u User) From() string {
	var texts []string
	for _, a := range u.Addresses {
		texts = append(texts, a.String())
	}
	switch {
	case !u.OtherMachines:
		return "this machine"
	case texts == nil:
		return "other machines"
	case u.MoreAddresses:
		return strings.Join(texts, ", ") + " and others"
	}
	return strings.Join(texts, ", ")
}

// Headline sums up a report on one name.
func (r *Report) Headline() string {
	u, period := r.Names[0], Span(r.Time.Sub(r.Since))
	switch {
	case u.Agents > 0:
		return fmt.Sprintf("%s was looked up at %s in %s in the last %s.", u.Name, count(u.Agents, "agent"), count(u.Datacenters, "datacenter"), period)
	case u.Last.IsZero():
		return fmt.Sprintf("No lookup of %s was seen at %s in the last %s.", u.Name, count(r.Agents, "agent"), period)
	}
	return fmt.Sprintf("The last lookup of %s that was seen is %s old.", u.Name, Span(r.Time.Sub(u.Last)))
}

// UnaskedHeadline sums up a report on the names without a lookup.
func (r *Report) UnaskedHeadline() string {
	return fmt.Sprintf("No lookup was seen for %d of %s in the last %s.", r.Unasked, count(r.Checked, "name"), Span(r.Time.Sub(r.Since)))
}

// ListedNote returns a sentence about r.Listed, or "".
func (r *Report) ListedNote() string {
	if r.Listed.IsZero() {
		return ""
	}
	return fmt.Sprintf("A program has listed all services (*) %s, and may use any of them.", r.Ago(r.Listed))
}

// Line describes a use in a preview, such as "at 3 agents, last <10m ago; 1 unknown".
func (r *Report) Line(u Use) string {
	line := "no lookup seen"
	switch {
	case u.Agents > 0:
		line = fmt.Sprintf("at %s, last %s", count(u.Agents, "agent"), r.Ago(u.Last))
	case !u.Last.IsZero():
		line = "last " + r.Ago(u.Last)
	}
	if u.Agents == 0 && len(u.ReferredToBy) > 0 {
		line += "; referred to by " + strings.Join(u.ReferredToBy, ", ")
	}
	if u.Unknown > 0 {
		line += fmt.Sprintf("; %d unknown", u.Unknown)
	}
	return line
}

// Ago describes the time of a lookup. A busy name always reads the same.
func (r *Report) Ago(t time.Time) string {
	const recent = 10 * time.Minute
	switch age := r.Time.Sub(t); {
	case t.IsZero():
		return "none seen"
	case age < recent && r.Time.Sub(r.Since) >= recent:
		return "<10m ago"
	default:
		return Span(age) + " ago"
	}
}

// Span rounds a duration down to one unit, as -since accepts it.
func Span(d time.Duration) string {
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute} {
		if d == unit || d >= 2*unit {
			return fmt.Sprintf("%d%c", d/unit, "dhm"[i])
		}
	}
	return fmt.Sprintf("%ds", d/time.Second)
}

// Few returns the first of total texts, followed by the number of the others.
func Few(texts []string, total, most int) []string {
	few := slices.Clone(texts[:min(len(texts), most)])
	if total > len(few) {
		few = append(few, fmt.Sprintf("%d more", total-len(few)))
	}
	return few
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
