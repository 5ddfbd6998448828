// Package condition describes what is wrong, and the remedy.
//
// The status type of a component has a method Conditions, which decides the severity and has the texts. "consul doctor",
// "consul federation status" and the web UI only show the result. The methods work on the JSON of released routes, so a new
// command can also judge an older agent.
package condition

import (
	"fmt"
	"slices"
)

// Severity says how bad a condition is. A greater value is worse.
type Severity int

// The values of Severity.
const (
	OK       Severity = iota
	Advice            // it works, but an operator should know
	Degraded          // a part has failed, or it will stop working
	Down              // it does not work
)

// IsFault reports whether an operator must act.
func (s Severity) IsFault() bool { return s >= Degraded }

// Condition is one fact about the health of a component.
type Condition struct {
	Topic    string // one word for the component, such as "zones"
	Severity Severity
	Text     string
	Remedy   string // empty for OK
}

// Reporter is the status of a component.
type Reporter interface{ Conditions() List }

// List is a sequence of conditions.
type List []Condition

// Add appends a condition with a formatted text.
func (l *List) Add(s Severity, topic, remedy, format string, args ...any) {
	*l = append(*l, Condition{Topic: topic, Severity: s, Text: fmt.Sprintf(format, args...), Remedy: remedy})
}

// Faults returns the conditions on which an operator must act.
func (l List) Faults() List {
	return slices.DeleteFunc(slices.Clone(l), func(c Condition) bool { return !c.Severity.IsFault() })
}

// Each is the status of several objects of one type.
type Each[R Reporter] []R

// Conditions returns the conditions of all objects, in their order.
func (e Each[R]) Conditions() (all List) {
	for _, r := range e {
		all = append(all, r.Conditions()...)
	}
	return all
}
