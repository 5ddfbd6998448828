package model

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Rule names a promise of the product.
type Rule string

const (
	G1 Rule = "G1" // a DNS query never hangs
	G2 Rule = "G2" // known names stay answered
	R1 Rule = "R1" // no means no
	R2 Rule = "R2" // failover leaves a lost datacenter
	R3 Rule = "R3" // nothing freezes
	R4 Rule = "R4" // history does not matter
	R5 Rule = "R5" // alive is alive
	R6 Rule = "R6" // unsteered is unchanged

	G18 Rule = "G18" // few answers are stale on a far or narrow path

	Shares Rule = "shares" // a steered name follows its policy and the drains
	Sticky Rule = "sticky" // a client keeps its instance
)

// Rules returns the rules that apply to some answers of every run.
func Rules() []Rule { return []Rule{G1, G2, R1, R2, R3, R4, R5, Shares} }

// Breach is one way to break a rule.
type Breach struct {
	Rule Rule
	What string
}

// Violation is a wrong answer.
type Violation struct {
	Breach
	Answer *Answer
	// Detail names the datacenter, agent or other answer that shows the breach; optional.
	Detail string
}

// Verdict is the result of Judge.
type Verdict struct {
	// Judged counts for each rule the answers of which it demanded something.
	Judged map[Rule]int
	// Exempted counts for each exemption the right answers that have used it.
	Exempted   map[Exemption]int
	Violations []Violation
	// Lossy is zero unless the uplink is lossy. The caller judges the share over many runs.
	Lossy Tally
	judge *judge
}

// Judge judges all answers of a record.
func Judge(r *Record) *Verdict {
	j := &judge{
		Record: r, agents: survey(r), changes: changes(r),
		values: map[Target]series[addrs]{}, memories: map[asked]*memory{}, agreed: map[peers]*Answer{},
		reorders: map[peers]*Answer{},
		wanted:   map[interest]time.Duration{},
		services: map[serviceIn]series[service]{}, homes: homes(r), repairs: repairs(r),
	}
	j.delayed = surveyViews(r, j.agents)
	v := &Verdict{Judged: map[Rule]int{}, Exempted: map[Exemption]int{}, judge: j}
	for i := range r.Answers {
		t, wrong := j.try(&r.Answers[i])
		t.countLag()
		for _, rule := range t.applied {
			v.Judged[rule]++
		}
		if wrong != nil {
			v.Violations = append(v.Violations, *wrong)
		} else {
			t.inheritReach()
			for _, e := range t.used {
				v.Exempted[e]++
			}
		}
		t.remember(wrong == nil)
	}
	if wrong := j.tally.violation(); wrong != nil {
		v.Violations = append(v.Violations, *wrong)
	}
	if j.tally.lossy {
		v.Lossy = j.tally.Tally
	}
	return v
}

// try judges an answer. A list omits a name that is empty, and also one that cannot be answered. So an omission is right
// if a denial or an error would be. The same holds for a reverse name that has gone to the recursors.
func (j *judge) try(a *Answer) (*trial, *Violation) {
	j.step()
	t := j.newTrial(a)
	wrong := cmp.Or(t.run(), t.unchanged())
	omission := OmittedName
	switch {
	case wrong == nil, a.Failed, a.Listed, notEmpty(a.Addrs):
		return t, wrong
	case a.Name.IsReverse():
		omission = ForwardedAddress
	case !a.Name.Route.IsList():
		return t, wrong
	}
	failed := *a
	failed.Failed = true
	if other := j.newTrial(&failed); other.exempt(omission, other.run() == nil) {
		return other, nil
	}
	return t, wrong
}

// addrs is a sorted list of addresses.
type addrs = []netip.Addr

func empty(a addrs) bool    { return len(a) == 0 }
func notEmpty(a addrs) bool { return len(a) > 0 }

type judge struct {
	*Record
	agents   []circumstances
	changes  series[int] // grows with every change of a catalog or a scene
	values   map[Target]series[addrs]
	services map[serviceIn]series[service]
	homes    map[netip.Addr]serviceIn
	repairs  series[int]
	delayed  series[bool] // lost or queued packets hold up some connection
	memories map[asked]*memory
	agreed   map[peers]*Answer
	reorders map[peers]*Answer          // the first answer after a new order of the datacenters
	wanted   map[interest]time.Duration // time of the first query
	tally    tally
	steps    int // calls of step so far
}

// collectEvery is the number of steps between two calls of Record.Collect.
const collectEvery = 30_000

// step counts a trial, a scenario or a weighed state. A count decides when to collect, because the size of the heap differs between replays.
func (j *judge) step() {
	j.steps++
	if j.steps%collectEvery == 0 && j.Collect != nil {
		j.Collect()
	}
}

// history returns the true addresses of a target over time.
func (j *judge) history(t Target) series[addrs] {
	s, ok := j.values[t]
	if !ok {
		s = newSeries[addrs]()
		for _, c := range j.Catalogs[t.DC] {
			next := c.selected(t)
			if c.Batch {
				for _, partial := range mixtures(s[len(s)-1].value, next) {
					s.put(c.At, partial, slices.Equal)
				}
			}
			s.put(c.At, next, slices.Equal)
		}
		j.values[t] = s
	}
	return s
}

// mixtures returns the blends of two lists, each sorted.
func mixtures(a, b addrs) []addrs {
	all := blends(a, b)
	for _, list := range all {
		slices.SortFunc(list, netip.Addr.Compare)
	}
	return all
}

func (c *Catalog) selected(t Target) (found addrs) {
	if t.Query != "" && !c.Queries[t.Query] {
		return nil
	}
	if addr, ok := c.Nodes[t.Node]; ok && addr == cmp.Or(t.At, addr) {
		return addrs{addr}
	}
	for _, i := range c.Healthy[t.Service] {
		if (t.Tag == "" || t.Tag == i.Tag) && (t.Version == "" || t.Version == i.Version) {
			found = append(found, i.Addr)
		}
	}
	slices.SortFunc(found, netip.Addr.Compare)
	return slices.Compact(found) // an answer has each record once (RFC 2181, section 5)
}

func changes(r *Record) series[int] {
	var times []time.Duration
	for _, s := range r.Scenes {
		times = append(times, s.At)
	}
	for _, catalogs := range r.Catalogs {
		for _, c := range catalogs {
			times = append(times, c.At)
		}
	}
	slices.Sort(times)
	s := newSeries[int]()
	for i, at := range times {
		s.put(at, i+1, equal)
	}
	return s
}
