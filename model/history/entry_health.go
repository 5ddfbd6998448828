package history

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"consul.internal/model/catalog"
)

// AsEntry converts a change of health to a list entry.
func (c *Change) AsEntry() Entry {
	e := Entry{
		Time: c.At.UTC(), Kind: c.Kind, Verb: c.Verb, Object: c.ID, Name: c.Name, Detail: c.Detail,
		Node: c.Node, Service: c.Service, From: c.From, To: c.To, Count: c.Count, Inexact: c.Inexact,
	}
	if isResult := c.Kind == Check && c.Verb == Changed; c.Accessor != "" && !isResult {
		e.Author = Author{Via: ViaToken, Accessor: c.Accessor}
	}
	return e
}

// HasDefaultName reports whether a check has the name that an agent gives to a service's check.
func HasDefaultName(check, service string) bool { return check == "Service '"+service+"' check" }

func (e Entry) isMaintenance() bool {
	return e.Kind == Check && (&catalog.Check{CheckID: e.Object}).IsMaintenance()
}

func (e Entry) healthSubject() string {
	where := "node " + e.Node
	if e.Service != "" {
		where = e.Service + " on " + e.Node
	}
	switch {
	case e.Kind == Name:
		return e.Name
	case e.Kind == Leader:
		return "leader"
	case e.Kind == Datacenter:
		return "datacenter " + e.Name
	case e.Kind == Node:
		return where
	case e.Kind == Instance && e.Object != e.Service:
		return "instance " + e.Object + " of " + where
	case e.Kind == Instance:
		return "instance of " + where
	case e.isMaintenance():
		return "maintenance of " + where
	case e.Object == catalog.SerfHealth:
		return "agent of " + where
	case HasDefaultName(e.Name, e.Service):
		return "check of " + where
	}
	return fmt.Sprintf("check %q of %s", e.Name, where)
}

func (e Entry) transition() string {
	switch {
	case e.Kind.IsObserved():
		return e.State()
	case e.Kind != Check:
		return map[string]string{Created: "registered", Changed: "changed", Deleted: "deregistered"}[e.Verb]
	case e.isMaintenance() && e.To == "":
		return "ended"
	case e.isMaintenance():
		return "started" + e.output()
	case e.To == "":
		return "deregistered"
	case e.From == "":
		return "registered as " + string(e.To) + e.output()
	case e.Count > 0:
		return fmt.Sprintf("%s -> %s, after %d changes%s", e.From, e.To, e.Count, e.output())
	}
	return fmt.Sprintf("%s -> %s%s", e.From, e.To, e.output())
}

// output returns the output of a check as the end of one line.
func (e Entry) output() string {
	return strings.TrimSuffix(": "+strings.Join(strings.Fields(e.Detail), " "), ": ")
}

// State describes the state in which a change of health leaves a check or an observed object.
func (e Entry) State() string {
	switch {
	case e.isMaintenance():
		return "in effect" + e.output()
	case e.Kind == Check:
		return string(e.To) + e.output()
	case e.Kind == Leader && e.To == catalog.Passing:
		return e.Name + " is elected"
	case e.Kind == Leader:
		return "none"
	case e.Kind == Datacenter:
		return map[catalog.Status]string{catalog.Critical: Lost, catalog.Passing: Back, "": "removed"}[e.To]
	case e.To == Unknown:
		return "the answer is not known, because " + string(Uncopied)
	case e.To == catalog.Passing:
		return "answered by " + e.Detail
	case e.To == catalog.Warning:
		return strings.TrimSuffix("only a last resort from "+e.Detail, " from ")
	case e.Verb == Gone:
		return "no answer, because no registered instance matches it"
	case e.Detail != "":
		return "no answer, while " + e.Detail + " is cut off"
	}
	return Unanswered
}

// FailureEntry is a Failure as users see it in a list.
type FailureEntry struct {
	From, Until               time.Time `json:",omitzero"`
	InexactFrom, InexactUntil bool      `json:",omitempty"`
	Change                    Entry     // the row that describes the state
}

func (f Failure) AsEntry() FailureEntry {
	return FailureEntry{f.From.UTC(), f.Until.UTC(), f.InexactFrom, f.InexactUntil, f.State.AsEntry()}
}

// What describes the failure in one line, as in "check of db on db-1: critical: pool exhausted".
func (f FailureEntry) What() string { return f.Change.healthSubject() + ": " + f.Change.State() }

// TimelineHeader confirms that a reply of GET /v1/history follows the parameters health, until and at, which release 0.8.0 ignores.
const TimelineHeader = "X-Consul-History-Timeline"

// Scene is the reply of GET /v1/history?at.
type Scene struct {
	Datacenter string
	At         time.Time
	Failing    []FailureEntry
	Changes    []Entry
}

// Describe returns the warning about a gap. format formats a time.
func (g Gap) Describe(format func(time.Time) string) string {
	span := "from " + format(g.From) + " to " + format(g.Until)
	switch {
	case g.From.IsZero() && g.Until.IsZero():
		span = "so far"
	case g.From.IsZero():
		span = "before " + format(g.Until)
	case g.Until.IsZero():
		span = "since " + format(g.From)
	case format(g.From) == format(g.Until):
		span = "at " + format(g.From)
	}
	return fmt.Sprintf("changes of %s %s may be missing, because %s", cmp.Or(g.Of, "health"), span, g.Cause)
}
