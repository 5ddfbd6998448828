package model

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Event is a line of a timeline.
type Event struct {
	At   time.Duration
	Text string
}

// Clock formats a time of the run as the agents' logs do.
func Clock(at time.Duration) string { return fmt.Sprintf("%.3f", at.Seconds()) }

// Timeline returns what led to an answer since a time: the changes of the name's targets, of the
// agent's reach, and of its answers for the name. The events are not sorted.
func (v *Verdict) Timeline(a *Answer, since time.Duration) []Event {
	j := v.judge
	var events []Event
	add := func(at time.Duration, format string, args ...any) {
		events = append(events, Event{max(at, 0), fmt.Sprintf(format, args...)})
	}
	agent := j.Agents[a.Agent]
	shown := []Datacenter{agent.DC}
	for _, x := range a.Name.Targets {
		if !slices.Contains(shown, x.DC) {
			shown = append(shown, x.DC)
		}
		if a.Name.Mode == Steered {
			for _, sp := range j.states(serviceIn{x.Service, x.DC}).between(since, a.Done) {
				policies, _ := json.Marshal([]*Policy{sp.value.own, sp.value.defaults}) // cannot fail
				add(sp.from, "truth   %s in %s has %v, the drains %v, the policies %s",
					x.Service, x.DC, sp.value.members, sp.value.drains, policies)
			}
			continue
		}
		for _, sp := range j.history(x).between(since, a.Done) {
			add(sp.from, "truth   %s has %v", x.DC, sp.value)
		}
	}
	for _, dc := range shown {
		for _, sp := range j.agents[a.Agent].reach[dc].between(since, a.Done) {
			add(sp.from, "reach   %s is %s for %s", dc, sp.value, agent.Name)
		}
	}
	var last *Answer
	for i := range j.Answers {
		b := &j.Answers[i]
		if b.Agent != a.Agent || b.Name.Text != a.Name.Text || b.Asked < since || b.Asked > a.Asked {
			continue
		}
		if b == a || last == nil || b.Status != last.Status || b.Stale != last.Stale || !slices.Equal(b.Addrs, last.Addrs) {
			add(b.Asked, "answer  %v", b)
		}
		last = b
	}
	return events
}
