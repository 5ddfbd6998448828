package arrival

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/model/inquiry"
)

// The routes that return a Report.
const (
	DrainPath       = "/v1/arrival/drain/"
	MaintenancePath = "/v1/arrival/maintenance"
)

// WaitParameter names the wait that a request continues. A request without it begins a new wait.
const WaitParameter = "id"

// Limits is the part of the manual that lists what no wait covers.
const Limits = "docs/guides/wait.md#what-no-wait-covers"

// State is the verdict of a Report, or of one of its gaps.
type State string

const (
	Arrived  State = "arrived"
	Degraded State = "degraded" // the instances are still given out, or a live agent has not confirmed
	Unknown  State = "unknown"  // only members and datacenters remain that cannot be asked
	Ignored  State = "ignored"  // only for a gap, which Terms.Ignore waives
)

// Reasons why no agent was asked.
const (
	NoLeader inquiry.Cause = "no-leader"
	Unsynced inquiry.Cause = "unsynced"
)

// ServerMissing is the cause at an ignored branch that answers.
const ServerMissing inquiry.Cause = "server-missing"

// Report says how far a change has come.
type Report struct {
	State State
	// Final is set if further waiting cannot change the State.
	Final bool
	// Ended is set if the drain or the maintenance does not exist.
	Ended bool
	// Unmatched is set if the drain selects neither a node nor an instance.
	Unmatched bool
	// Agents counts the members of the datacenters that have answered.
	Agents, Confirmed int
	Gaps              []Gap // the degraded ones come first
	// Ignored lists the gaps that have no effect on the State.
	Ignored []Gap
	// Early is set while a server or a datacenter is missing. The other agents must confirm again after it.
	Early bool `json:",omitempty"`
	// Expected lets a Memory compare the agents of two leaders.
	Expected Expected `json:",omitzero"`
	// TTLSeconds is how long resolvers may still have an earlier answer.
	TTLSeconds int
	// Nowhere counts the services that still give out a selected instance. NowhereNames lists those that the token may read.
	Nowhere      int
	NowhereNames []string
	// Notes have no effect on the State.
	Notes []string
}

// StrandedNote returns the note for a name that a drain leaves without another instance.
func StrandedNote(name string) string { return name + " has only drained instances" }

// MaxNamed limits the members that a Report names for one cause in one datacenter.
const MaxNamed = 500

// Gap is a member that has not confirmed, or a datacenter that could not be asked.
type Gap struct {
	State      State
	Datacenter string
	Node       string `json:",omitempty"`
	Server     bool   `json:",omitempty"`
	// Agent identifies the member whose answer is expected.
	Agent    inquiry.Agent    `json:",omitzero"`
	Enrolled inquiry.Enrolled `json:",omitempty"`
	// Hidden counts the members with this cause whose names the token may not read.
	Hidden int `json:",omitempty"`
	// More counts the members with this cause beyond MaxNamed.
	More  int `json:",omitempty"`
	Cause inquiry.Cause
	Text  string
}

// Subject returns what g.Text is about, such as "app-7 (fra)".
func (g Gap) Subject() string {
	switch {
	case g.Node != "":
		return fmt.Sprintf("%s (%s)", g.Node, g.Datacenter)
	case g.Datacenter == "":
		return "the wait"
	case g.More > 0:
		return fmt.Sprintf("%d not listed (%s)", g.More, g.Datacenter)
	case g.Hidden > 0:
		return fmt.Sprintf("%d that the token may not read (%s)", g.Hidden, g.Datacenter)
	}
	return g.Datacenter
}

// Judged sets the fields that follow from the others, and returns r.
func (r *Report) Judged() *Report {
	r.Gaps, r.NowhereNames, r.Notes = listed(r.Gaps), listed(r.NowhereNames), listed(r.Notes)
	r.State, r.Final = Arrived, r.TTLSeconds == 0
	for i := range r.Gaps {
		g := &r.Gaps[i]
		g.State, g.Text = Degraded, textOf(g.Cause)+g.Cause.Remedy(g.Datacenter, g.Node, g.Enrolled)
		if g.Cause.IsUnknown() {
			g.State = Unknown
		}
		r.Final = r.Final && g.Cause.Lasts()
	}
	r.Ignored = listed(r.Ignored)
	for i := range r.Ignored {
		r.Ignored[i].State, r.Ignored[i].Text = Ignored, textOf(r.Ignored[i].Cause)
	}
	slices.SortFunc(r.Gaps, compareGaps)
	slices.SortFunc(r.Ignored, compareGaps)
	switch {
	case r.Ended, r.Unmatched, r.TTLSeconds > 0, r.Nowhere > 0:
		r.State = Degraded
	case len(r.Gaps) > 0:
		r.State = r.Gaps[0].State
	}
	return r
}

func compareGaps(a, b Gap) int {
	return cmp.Or(cmp.Compare(a.State, b.State), cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Cause, b.Cause))
}

// listed returns a slice that is an array in JSON even if it is empty.
func listed[T any](all []T) []T { return append([]T{}, all...) }

func textOf(c inquiry.Cause) string {
	switch c {
	case inquiry.Failed:
		return "has failed; if it still runs or starts without servers, it may give out the instances"
	case ServerMissing:
		return "a server of the branch has not confirmed, so no confirmation there counts"
	case Behind:
		return "has not received the change"
	case NoTarget:
		return "has the change, but cannot reach or cache the failover target that replaces the instances"
	case QueryBehind:
		return "could not renew the cached result of a prepared query"
	case ProxyBehind:
		return "has the change, but its mesh proxy has not confirmed it"
	case Unsaved:
		return "has the change, but could not save it; check its disk"
	case NoLeader:
		return "this agent reaches no leader there, so other agents may lack the change"
	case Unsynced:
		return "has not written the maintenance to the catalog; see its log"
	}
	return c.Text()
}

// Obstacles returns a sentence for each reason, other than the gaps, why the change has not arrived.
func (r *Report) Obstacles() (lines []string) {
	if r.Ended {
		lines = append(lines, "The change has ended, so the instances are in the answers again.")
	}
	if r.Unmatched {
		lines = append(lines, "The drain selects nothing in its datacenter: check the spelling and the datacenter.")
	}
	if r.Nowhere > 0 {
		names := slices.Clone(r.NowhereNames)
		if more := r.Nowhere - len(names); more > 0 {
			names = append(names, fmt.Sprintf("%d not listed", more))
		}
		lines = append(lines, "These services have nowhere to go, and still give out the instances: "+strings.Join(names, ", ")+".")
	}
	if r.TTLSeconds > 0 {
		lines = append(lines, fmt.Sprintf("Resolvers may keep an earlier answer for another %v, because of its TTL.", time.Duration(r.TTLSeconds)*time.Second))
	}
	return lines
}
