// Package condition describes a component's problems and their remedies.
//
// Each component's status type has a Conditions method, which chooses the severity and the messages. "consul doctor", "consul
// federation status" and the web UI only display the result. The methods use only the JSON of already released HTTP endpoints, so a
// newer CLI can also diagnose an older agent.
package condition

import (
	"fmt"
	"slices"
)

// Severity says how bad a condition is. A greater value is worse.
type Severity int

const (
	OK       Severity = iota
	Advice            // the component works, but an operator should know
	Degraded          // the component has partly failed, or will stop working
	Down              // the component does not work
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

// Reporter is implemented by the status type of each component.
type Reporter interface{ Conditions() List }

type List []Condition

// Conditions makes a List a Reporter.
func (l List) Conditions() List { return l }

// Add appends a condition with a formatted text.
func (l *List) Add(s Severity, topic, remedy, format string, args ...any) {
	*l = append(*l, Condition{Topic: topic, Severity: s, Text: fmt.Sprintf(format, args...), Remedy: remedy})
}

// Faults returns the conditions on which an operator must act.
func (l List) Faults() List {
	return slices.DeleteFunc(slices.Clone(l), func(c Condition) bool { return !c.Severity.IsFault() })
}

// Each combines a slice of Reporters into a single Reporter.
type Each[R Reporter] []R

// Conditions returns the conditions of all objects, in their order.
func (e Each[R]) Conditions() (all List) {
	for _, r := range e {
		all = append(all, r.Conditions()...)
	}
	return all
}
