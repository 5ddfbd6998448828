package model

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
)

// peers identifies the answers that must be equal by R4.
type peers struct {
	change  int // the last change before them
	dc      Datacenter
	name    string
	servers Set // reachable servers of the own datacenter
	reach   [Datacenters]reach
}

// reference returns the answer that this one must equal, or nil if there is none for now. Distances are estimates that
// settle slowly after an outage, so the order of the datacenters may change once in a quiet period. Then all agents must agree again.
func (t *trial) reference(key peers, first *Answer) *Answer {
	if t.Name.Mode != Nearest {
		return first
	}
	moved := t.reorders[key]
	switch {
	case moved == nil && slices.Equal(first.Addrs, t.Addrs):
		return first
	case moved == nil:
		t.reorders[key] = t.Answer
		t.exempt(NewOrder, true)
		return nil
	case t.Asked-moved.Asked <= fresh:
		return nil
	case first.Asked <= moved.Asked: // either of the two may have been the agent that lagged
		t.agreed[key] = t.Answer
		return nil
	}
	return first
}

// agreement compares an answer with the first one of the same quiet period, by R4. The DNS tokens of all
// agents have the same rights.
func (t *trial) agreement() *Violation {
	quiet := t.changes.at(t.Done)
	if t.Asked-quiet.from < quietAfter || t.Stale || t.Failed {
		return nil
	}
	key := peers{change: quiet.value, dc: t.own, name: cmp.Or(t.Name.Twin, t.Name.ID())}
	scene := t.Scenes[sort.Search(len(t.Scenes), func(i int) bool { return t.Scenes[i].At > t.Done })-1]
	for s, agent := range t.Agents {
		if agent.Server && agent.DC == t.own && scene.Machines[t.Agent].Calls.Has(s) {
			key.servers.Add(s)
		}
	}
	for _, x := range t.targets {
		key.reach[x.DC] = t.self.reach[x.DC].at(t.Done).value
		if key.reach[x.DC] == doubtful || (t.Name.HTTP && !x.settled) {
			return nil
		}
	}
	first, ok := t.agreed[key]
	if !ok {
		t.agreed[key] = t.Answer
		return nil
	}
	t.apply(R4)
	if first = t.reference(key, first); first == nil {
		return nil
	}
	if !slices.Equal(first.Addrs, t.Addrs) {
		other := fmt.Sprintf("%s answered %v at %s", t.Agents[first.Agent].Name, first, Clock(first.Asked))
		return t.wrong(R4, "two answers differ after 20 s without a change", other)
	}
	return nil
}
