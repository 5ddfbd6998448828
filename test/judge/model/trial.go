package model

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// trial is the judgement of one answer.
type trial struct {
	*judge
	*Answer
	own     Datacenter
	self    *circumstances
	memory  *memory
	targets []*target
	source  *target // the target that explains the addresses, once it is found
	applied []Rule
	used    excuses
}

// asked identifies a name at an agent, until the agent forgets its names.
type asked struct {
	agent, resets int
	name, token   string
}

// interest is a service or node that the agents of a datacenter are asked for, by any name.
type interest struct {
	dc            Datacenter
	service, node string
}

// memory is what earlier answers show an agent to know about a name.
type memory struct {
	// answered is the time of the last answer other than an error, if that had addresses.
	answered time.Duration
	// sources are the targets that those addresses came from.
	sources []Target
	// shown has for each target the time of the last answer from it that was not marked as stale.
	shown map[Target]time.Duration
	// history has the times of all such answers.
	history map[Target][]time.Duration
	// askedSettled has for each target the time of the last query that needed it while it was settled.
	askedSettled map[Target]time.Duration
	// displaced has the targets whose last result of a prepared query was replaced by that of another target.
	displaced map[Target]bool
	draw      draw
	spell     spell
	// replied is the last answer other than an error. missed is a failed first lookup, until the second one.
	replied, missed *Answer
}

// show notes an answer from a target that was not marked as stale.
func (m *memory) show(from Target, at time.Duration) {
	m.shown[from], m.displaced[from] = at, false
	m.history[from] = append(m.history[from], at)
}

// target is a Target with what the model knows about it at the time of an answer.
type target struct {
	Target
	history series[addrs]
	// settled reports that the agent must have the current instances.
	settled bool
	// lags reports that it is not settled only because of lagsBriefly.
	lags bool
	// lag is how much older than fresh its instances may then be.
	lag time.Duration
	// fresh is the greatest age of its instances in an answer without the stale mark.
	fresh time.Duration
	// mayBeLost and mustBeLost bound the verdict of R2.
	mayBeLost, mustBeLost bool
	// forgotten reports that the agent may have dropped the datacenter's names since it last heard of them. absent reports that it may
	// still take the datacenter for one that does not exist, and gone that it must.
	forgotten, absent, gone bool
	// heard is a time at which the agent certainly knew the target as it was then.
	heard time.Duration
	// options and further cache the results of the trial's methods with these names.
	options []knowledge
	further map[circumstance][]knowledge
}

func (j *judge) newTrial(a *Answer) *trial {
	t := &trial{judge: j, Answer: a, own: j.Agents[a.Agent].DC, self: &j.agents[a.Agent]}
	key := asked{a.Agent, t.self.resets.at(a.Done).value, a.Name.ID(), a.Token}
	if j.memories[key] == nil {
		j.memories[key] = &memory{answered: always, shown: map[Target]time.Duration{}, askedSettled: map[Target]time.Duration{}}
		j.memories[key].history, j.memories[key].displaced = map[Target][]time.Duration{}, map[Target]bool{}
	}
	t.memory = j.memories[key]
	for _, of := range a.Name.Targets {
		t.targets = append(t.targets, t.examine(of))
	}
	return t
}

// deciders returns those on whose knowledge of a remote datacenter the answer may rest: the agent, and for
// a prepared query the servers that may have executed it.
func (t *trial) deciders(dc Datacenter) []*circumstances {
	all := []*circumstances{t.self}
	if !t.Name.Query || dc == t.own {
		return all
	}
	for s, agent := range t.Agents {
		c := &t.agents[s]
		if agent.Server && agent.DC == t.own && s != t.Agent && !holds(c.hasServers, false, t.Asked-catchUp, t.Done) {
			all = append(all, c)
		}
	}
	return all
}

func (t *trial) examine(of Target) *target {
	dc := of.DC
	x := &target{Target: of, history: t.history(of), settled: true, mustBeLost: dc != t.own, heard: t.Asked}
	// The agent has heard of the target when it was last asked for the name. Without such a query, its
	// knowledge may date from the first one that any agent of the datacenter got, for which a server subscribed.
	key := interest{t.own, of.Service, of.Node}
	if _, ok := t.wanted[key]; !ok {
		t.wanted[key] = t.Asked
	}
	asked, ok := t.memory.askedSettled[of]
	if !ok {
		asked = t.wanted[key]
	}
	// A server has all names of its datacenter, so one that has lost its data can know nothing older than its last current state.
	if dc == t.own && t.scene().Machines[t.Agent].Empty {
		asked = t.Asked
	}
	for _, c := range t.deciders(dc) {
		x.settled = x.settled && c.settled(dc, t.Asked, t.Done)
		x.heard = min(x.heard, c.lastSettled(dc, asked))
		if dc != t.own {
			x.mayBeLost = x.mayBeLost || c.mayBeLost(dc, t.Asked) || c.mayBeLost(dc, t.Done)
			x.mustBeLost = x.mustBeLost && c.mustBeLost(t.own, dc, t.Asked) && c.mustBeLost(t.own, dc, t.Done)
		}
	}
	if t.Name.Query && !t.self.settled(t.own, t.Asked, t.Done) {
		x.settled, x.mustBeLost = false, false // the agent may have no more than the last result
		x.heard = min(x.heard, t.self.lastSettled(t.own, t.Asked))
	}
	if shown, ok := t.memory.shown[of]; ok && x.settled && t.exempt(TokenFetch, t.mayAwaitToken(shown)) {
		x.settled, x.heard = false, shown
	}
	x.fresh, x.lag = fresh+t.delay(x), max(staleLimit, t.staleFor(x))
	if x.settled && t.lagsBriefly(x) {
		x.settled, x.lags, x.heard = false, true, t.Asked-x.lag
	}
	if x.settled {
		x.heard = t.Asked
	}
	forgotten := t.self.forgotten[dc]
	x.forgotten = !x.settled && !holds(forgotten, false, x.heard, t.Done)
	x.absent = x.forgotten && !holds(forgotten, false, t.Asked-catchUp, t.Done)
	x.gone = holds(t.self.refused[dc], true, t.Asked-catchUp, t.Done) && t.self.settled(t.own, t.Asked, t.Done)
	return x
}

// mayAwaitToken reports whether a client agent may give the last result of a prepared query, because it has changed to a server that
// must ask the primary datacenter for its token.
func (t *trial) mayAwaitToken(shown time.Duration) bool {
	if !t.Name.Query || t.self.server || !t.Stale || t.Done-t.Asked < localLimit || t.Asked-shown > staleLimit {
		return false
	}
	return !t.scene().HasTokens[t.own]
}

// scene returns the one in which the question was asked.
func (t *trial) scene() *Scene {
	return &t.Scenes[max(sort.Search(len(t.Scenes), func(i int) bool { return t.Scenes[i].At > t.Asked })-1, 0)]
}

// remember notes what the answer shows the agent to know.
func (t *trial) remember(right bool) {
	if right && t.isSecondLookup() && !slices.Contains(t.used, DelayedFetch) {
		t.memory.missed = nil
	}
	if t.Failed {
		return
	}
	t.memory.replied = t.Answer
	if t.Name.Mode == Steered {
		if right {
			t.rememberSteered()
		}
		return
	}
	t.memory.answered, t.memory.sources = always, nil
	if notEmpty(t.Addrs) || t.Listed {
		t.memory.answered = t.Asked
	}
	for i, x := range t.targets {
		if x == t.source || (t.Name.Mode == Union && notEmpty(t.from(x))) {
			t.memory.sources = append(t.memory.sources, x.Target)
		}
		// An agent need not look at the targets after the one that has instances.
		needed := (t.source == nil && !t.Listed) || x == t.source || i == 0 || (t.Name.Mode == InOrder && i < slices.Index(t.targets, t.source))
		if x.settled && needed {
			t.memory.askedSettled[x.Target] = t.Asked
		}
	}
	for i, x := range t.targets {
		if t.Name.Query && i > 0 && t.source != nil && x != t.source {
			t.memory.displaced[x.Target] = true
		}
	}
	if right && t.source != nil && !t.mayBeOld(t.source) {
		t.memory.show(t.source.Target, t.Asked)
	}
}

// kept returns the time of the last current answer from x that the agent cannot have lost in a crash.
func (t *trial) kept(x *target) (time.Duration, bool) {
	for _, at := range slices.Backward(t.memory.history[x.Target]) {
		if !t.crashedBeforeSave(x, at) {
			return at, true
		}
	}
	return 0, false
}

// crashedBeforeSave reports whether the agent crashed before an answer from x had to be on its disk. Only an agent that is catching up
// can have received an old change that late.
func (t *trial) crashedBeforeSave(x *target, at time.Duration) bool {
	if t.Name.Query || t.self.settled(x.DC, at-saveLimit, at) {
		return false
	}
	crashes := func(sp span[bool]) bool { return sp.value && sp.from >= at }
	return slices.ContainsFunc(t.self.crashed.between(at, min(at+saveLimit, t.Asked)), crashes)
}

// mayBeOld reports whether the answer may have the last known instances of x instead of the current ones.
func (t *trial) mayBeOld(x *target) bool { return !x.settled && t.Stale }

// current reports whether the target's addresses had a property within the last two seconds.
func (t *trial) current(x *target, is func(addrs) bool) bool {
	return x.history.some(t.Asked-x.fresh, t.Done, is)
}

// mayBeEmpty reports whether the agent may know x to have no instances.
func (t *trial) mayBeEmpty(x *target) bool {
	return x.history.some(x.heard-x.fresh, t.Done, empty) || t.exempt(DatacenterGone, x.forgotten)
}

// available reports whether the agent must know that x counts and has instances.
func (t *trial) available(x *target) bool { return x.settled && !x.mayBeLost && !t.current(x, empty) }

// apply notes that a rule demands something of the answer.
func (t *trial) apply(rule Rule) {
	if !slices.Contains(t.applied, rule) {
		t.applied = append(t.applied, rule)
	}
}

func (t *trial) wrong(rule Rule, what, detail string) *Violation {
	t.apply(rule)
	return &Violation{Breach{rule, what}, t.Answer, detail}
}

// run returns the first violation of the answer, or nil.
func (t *trial) run() *Violation {
	if t.Name.Mode == Steered {
		return cmp.Or(t.steered(), t.duration())
	}
	if t.Listed {
		return cmp.Or(t.listing(), t.currency())
	}
	content := t.choice
	switch {
	case t.Failed:
		content = t.failure
	case empty(t.Addrs):
		content = t.denial
	case t.Name.Mode == Union:
		content = t.union
	}
	for _, check := range []func() *Violation{content, t.currency, t.duration, t.liveness, t.agreement} {
		if v := check(); v != nil {
			return v
		}
	}
	return nil
}
