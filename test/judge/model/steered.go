package model

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"time"
)

// This file judges the answers for steered names. It searches for a scenario that explains an answer: a state of each
// target that the agent may have, and a verdict on each datacenter.

// The parts of the rule Shares. They only show in the statistics what a run has covered.
const (
	splitRule     Rule = "shares: Split"
	preferRule    Rule = "shares: Prefer"
	spillRule     Rule = "shares: SpillBelow or MinHealthy passes a share on"
	failoverRule  Rule = "shares: Failover"
	defaultsRule  Rule = "shares: with the policy *"
	drainRule     Rule = "shares: a drain covers an instance"
	drainedRule   Rule = "shares: only drained instances are left"
	lastKnownRule Rule = "shares: only a lost datacenter is left"
	resortRule    Rule = "shares: LastResort"
	thresholdRule Rule = "shares: LastResortBelow"
	maxStaleRule  Rule = "shares: MaxStale"
)

// scenarios counts through all combinations of choices. Later choices may depend on earlier ones.
type scenarios struct {
	taken, options []int
	next           int
	random         *rand.Rand // if set, the choices are drawn instead
}

// choose returns the present scenario's choice among n options.
func (s *scenarios) choose(n int) int {
	if s.random != nil {
		return s.random.IntN(n)
	}
	if s.next == len(s.taken) {
		s.taken, s.options = append(s.taken, 0), append(s.options, n)
	}
	s.next++
	return s.taken[s.next-1]
}

// advance moves to the next scenario. It returns false after the last one.
func (s *scenarios) advance() bool {
	for n := len(s.taken); n > 0; n-- {
		if s.taken[n-1]++; s.taken[n-1] < s.options[n-1] {
			s.taken, s.options, s.next = s.taken[:n], s.options[:n], 0
			return true
		}
	}
	return false
}

// steered judges an answer for a steered name.
func (t *trial) steered() *Violation {
	t.apply(Shares)
	calm := t.calm()
	if calm && t.Stale && !t.mayLackNearest() {
		return t.wrong(R3, "stale, although a current server can be reached", "")
	}
	var s scenarios
	drawn := scenarios{random: rand.New(rand.NewPCG(1, 1))}
	var first outcome
	explained, certain := false, calm
	for n := 0; n == 0 || ((!explained || certain) && s.advance()); n++ {
		if n >= longSearch && !explained {
			_, explained = t.attempt(&drawn, true)
		}
		out, explains := t.attempt(&s, !explained)
		explained = explained || explains
		if n == 0 || (first.failed && !certain) {
			first = out
		}
		certain = certain && reflect.DeepEqual(out, first)
	}
	switch {
	case explained && certain:
		return t.sticky(first)
	case explained, len(t.memory.shown) == 0 && t.missesFirstLookup():
		return nil
	case t.Failed:
		return t.wrong(Shares, "an error for a steered name that the agent can answer", first.String())
	case empty(t.Addrs):
		return t.wrong(Shares, "no instances for a steered name that has some, or that the agent cannot know", first.String())
	}
	return t.wrong(Shares, "the instances, their number or their weights do not follow the policy and the drains", first.String())
}

// longSearch is the number of scenarios after which the search also draws random ones. Counting alone can spend millions of scenarios
// on one wrong early choice.
const longSearch = 200

// attempt plays a scenario. If an explanation is wanted and the scenario gives one, it counts the scenario's rules and exemptions.
func (t *trial) attempt(s *scenarios, wanted bool) (out outcome, explains bool) {
	t.step()
	before := t.used
	t.used = slices.Clone(before)
	out, used, possible := t.play(s)
	if !wanted || !possible || !out.permits(t.Answer) {
		t.used = before
		return out, false
	}
	for _, rule := range used {
		t.apply(rule)
	}
	return out, true
}

// calm reports whether the agent must have the current state of all targets, and must count them.
func (t *trial) calm() bool {
	return !slices.ContainsFunc(t.targets, func(x *target) bool { return !x.settled || (x.mayBeLost && !t.Name.Spelled) })
}

// mayLackNearest reports whether the name fails over to the nearest datacenters while a new server may not know them all. The
// answer then has the stale mark, as that for all datacenters has (R1, docs/concepts/outages.md).
func (t *trial) mayLackNearest() bool {
	nearest := func(k knowledge) bool { return slices.Contains(merge(k.own, k.defaults).failover, "nearest") }
	return slices.ContainsFunc(t.options(t.targets[0]), nearest) && t.mayLackDatacenters()
}

// play returns the outcome of a scenario. It is impossible if it rests on a state that the answer rules out.
func (t *trial) play(s *scenarios) (out outcome, used []Rule, possible bool) {
	first := t.targets[0]
	d := &division{agent: t.Agents[t.Agent], first: first.Target, spelled: t.Name.Spelled, now: t.Asked}
	d.agent.Name = cmp.Or(t.self.node.at(t.Done).value, d.agent.Name)
	if t.Done.Truncate(time.Second) > t.Asked && s.choose(2) == 1 { // drains end at whole seconds
		d.now = t.Done
	}
	options := t.options(first)
	home := options[s.choose(len(options))]
	t.exempt(home.exemption, home.exemption != "")
	if home.unknown {
		return outcome{failed: true}, nil, true
	}
	if home.own != nil || len(home.members) > 0 || (home.mayBeKept(d.now) && s.choose(2) == 1) { // the defaults create no names
		d.settings = merge(home.own, home.defaults)
	}
	d.nearest = []Datacenter{t.own}
	for dc := range t.datacenters() {
		if dc == t.own {
			continue
		}
		at := len(d.nearest)
		if slices.Contains(d.failover, "nearest") { // any order is possible
			// A datacenter that leaves is out of the list before its names are dropped, so a leg may still name it.
			if slices.ContainsFunc(t.targets, func(x *target) bool { return x.DC == dc && x.forgotten }) &&
				t.exempt(DatacenterGone, s.choose(2) == 1) {
				continue
			}
			at -= s.choose(len(d.nearest))
		}
		d.nearest = slices.Insert(d.nearest, at, dc)
	}
	possible = true
	seen := map[serviceIn]knowledge{}
	d.look = func(of serviceIn) knowledge {
		if k, ok := seen[of]; ok {
			return k
		}
		x := t.targets[slices.IndexFunc(t.targets, func(x *target) bool { return x.Service == of.name && x.DC == of.dc })]
		var options []knowledge
		if x == first {
			options = t.variants(x, d, []knowledge{home})
		} else {
			options = t.further(x, d, home)
		}
		k := options[s.choose(len(options))]
		t.exempt(k.exemption, k.exemption != "")
		if k.tooOld {
			d.used = append(d.used, maxStaleRule)
		}
		if x == first && !k.unknown && t.deniesFirmly(x) {
			possible = t.states(of).some(t.Asked-x.fresh, t.Done, k.equal)
		}
		seen[of] = k
		return k
	}
	out = d.divide()
	// An agent that may not know all datacenters denies no name that could be in one.
	if len(out.pools) == 0 && slices.Contains(d.failover, "nearest") && s.choose(2) == 1 {
		out.failed = out.failed || !t.self.settled(t.own, t.Asked, t.Done) || t.mayLackDatacenters()
	}
	out.cold = t.cold(out)
	if home.defaults != nil {
		d.used = append(d.used, defaultsRule)
	}
	return out, d.used, possible
}

// cold returns the members of an outcome that have become healthy within its Warmup.
func (t *trial) cold(o outcome) (list addrs) {
	if o.warmup == 0 {
		return nil
	}
	for _, p := range o.pools {
		for _, m := range p.members {
			lacks := func(s service) bool { return !slices.Contains(s.members, m) || m.Health != Passing }
			if t.states(t.homes[m.Addr]).some(t.Asked-o.warmup, t.Done, lacks) {
				list = append(list, m.Addr)
			}
		}
	}
	return list
}

// deniesFirmly reports whether the answer is a denial that only a current state of x may explain.
func (t *trial) deniesFirmly(x *target) bool {
	return empty(t.Addrs) && !t.Failed && !t.Stale && !x.absent
}

// variants returns each state of x as it is, as lost, and as older than MaxStale, as far as that is possible.
func (t *trial) variants(x *target, d *division, states []knowledge) (all []knowledge) {
	if limit := d.maxStale; limit > 0 && !x.settled {
		tooOld := knowledge{unknown: true, tooOld: true}
		switch {
		case t.Done-x.heard+x.fresh > limit:
		case !holds(t.self.asleep, false, x.heard, t.Done):
			tooOld.exemption = Suspend
		case t.self.starts.at(t.Done).from > x.heard: // a server cannot tell the age of its log, and a saved name is as old as its last write
			tooOld.exemption = UnknownAge
		default:
			return t.verdicts(x, d, states)
		}
		all = append(all, tooOld)
		if since := t.Asked - limit - transit - t.delay(x); !x.forgotten && holds(t.self.reach[x.DC], unreachable, since, t.Done+sceneGap) {
			if t.repairs.at(t.Done).from < since {
				return all
			}
			states = slices.Clone(states)
			for i := range states {
				states[i].exemption = LaterState
			}
		}
	}
	return append(all, t.verdicts(x, d, states)...)
}

// verdicts returns each state of x as it is and as lost, as far as that is possible.
func (t *trial) verdicts(x *target, d *division, states []knowledge) (all []knowledge) {
	for _, k := range states {
		if !x.mustBeLost || d.spelled {
			all = append(all, k)
		}
		if k.lost = true; (x.mustBeLost || x.mayBeLost) && !d.spelled {
			all = append(all, k)
		}
	}
	return all
}

// circumstance is what the options of a further target depend on.
type circumstance struct {
	own, defaults *Policy
	registered    bool
	now           time.Duration
}

// further returns the options of a target other than the first. If the answer has no instance of it, the options that
// leave the most to other targets are enough. Without that limit, a long outage has billions of scenarios.
func (t *trial) further(x *target, d *division, home knowledge) []knowledge {
	key := circumstance{home.own, home.defaults, len(home.members) > 0 || d.inEffect(), d.now}
	if x.further[key] != nil {
		return x.further[key]
	}
	alike := func(a, b knowledge) bool { // only the policies of the first target count
		return a.unknown == b.unknown && a.exemption == b.exemption && slices.Equal(a.members, b.members) && slices.Equal(a.drains, b.drains)
	}
	options := t.variants(x, d, slices.CompactFunc(slices.Clone(t.options(x)), alike))
	if !t.calm() && empty(t.partOf(x)) {
		type kind struct {
			spills  [2]bool
			stand   standing
			unknown bool // explains an error, but neither a denial nor an answer that ignores the split
		}
		kept, weakness := map[kind]int{}, map[kind]int{}
		for i, k := range options {
			t.step()
			spills, n := d.weigh(serviceIn{x.Service, x.DC}, k)
			of := kind{spills, d.stand(serviceIn{x.Service, x.DC}, k), k.unknown}
			if former, ok := weakness[of]; !ok || n > former {
				kept[of], weakness[of] = i, n
			}
		}
		var fewer []knowledge
		for _, i := range slices.Sorted(maps.Values(kept)) {
			fewer = append(fewer, options[i])
		}
		options = fewer
	}
	if x.further == nil {
		x.further = map[circumstance][]knowledge{}
	}
	x.further[key] = options
	return options
}

// options returns what the agent may know of a target, the latest state first.
func (t *trial) options(x *target) []knowledge {
	if x.options != nil {
		return x.options
	}
	states := t.states(serviceIn{x.Service, x.DC})
	shown, known := t.memory.shown[x.Target]
	if !t.undisturbed(shown) { // G2 keeps the healthy instances over a restart. Without any, not knowing is SERVFAIL (R1)
		healthy := func(m Member) bool { return m.Health == Passing && cmp.Or(x.Tag, m.Tag) == m.Tag }
		shown, known = t.kept(x)
		known = known && !states.some(shown-x.fresh, t.Done, func(s service) bool { return !slices.ContainsFunc(s.members, healthy) })
	}
	known = known && holds(t.self.accepted, true, shown-catchUp, t.Done) && holds(t.self.forgotten[x.DC], false, shown-catchUp, t.Done) &&
		!states.some(shown-x.fresh, t.Done, func(s service) bool { return len(s.members) == 0 })
	if known && t.undisturbed(shown) { // the agent has followed the target since, for as long as it could
		until := t.Asked
		if x.lags {
			until -= x.lag
		}
		x.heard = max(x.heard, shown, t.self.lastSettled(x.DC, min(until, shown+followLimit)))
	}
	part := t.partOf(x)
	since := x.heard
	if (notEmpty(part) && !t.Stale) || (x != t.targets[0] && t.deniesFirmly(x)) {
		since = t.Asked
	}
	if !x.settled && !x.lags && !known {
		x.options = append(x.options, knowledge{unknown: true})
	} else if !x.settled && !x.lags && t.lostRights(shown) {
		x.options = append(x.options, knowledge{unknown: true, exemption: ReaderUnchecked})
	}
	if x.absent || (x.forgotten && (t.Stale || notEmpty(t.Addrs))) {
		x.options = append(x.options, knowledge{exemption: DatacenterGone})
	}
	if !x.gone {
		for _, sp := range slices.Backward(states.between(since-x.fresh, t.Done)) {
			if x.settled || includes(sp.value.members, part) {
				x.options = append(x.options, knowledge{service: sp.value})
			}
		}
	}
	if x.options == nil {
		x.options = []knowledge{{unknown: true}} // no state has the answer's instances, so this cannot explain them
	}
	return x.options
}

// partOf returns the answer's addresses that belong to a target.
func (t *trial) partOf(x *target) addrs {
	return slices.DeleteFunc(slices.Clone(t.Addrs), func(addr netip.Addr) bool { return t.homes[addr] != serviceIn{x.Service, x.DC} })
}

// homes returns the service and datacenter of each member.
func homes(r *Record) map[netip.Addr]serviceIn {
	found := map[netip.Addr]serviceIn{}
	for dc := range Datacenters {
		for _, c := range r.Steering[dc] {
			for name, members := range c.Members {
				for _, m := range members {
					found[m.Addr] = serviceIn{name, dc}
				}
			}
		}
	}
	return found
}

// repairs counts the moments at which any agent can connect to another server than before.
func repairs(r *Record) series[int] {
	s := newSeries[int]()
	for i := 1; i < len(r.Scenes); i++ {
		for a, m := range r.Scenes[i].Machines {
			if m.Calls&^r.Scenes[i-1].Machines[a].Calls != 0 {
				s.put(r.Scenes[i].At, i, equal)
			}
		}
	}
	return s
}

// rememberSteered notes the targets that a right answer shows the agent to know.
func (t *trial) rememberSteered() {
	for i, x := range t.targets {
		shown := notEmpty(t.partOf(x))
		if x.settled && (i == 0 || shown) {
			t.memory.askedSettled[x.Target] = t.Asked
		}
		if shown && !t.mayBeOld(x) {
			t.memory.show(x.Target, t.Asked)
		}
	}
}

func includes(members []Member, list addrs) bool {
	return !slices.ContainsFunc(list, func(addr netip.Addr) bool {
		return !slices.ContainsFunc(members, func(m Member) bool { return m.Addr == addr })
	})
}

func addrsOf(members []Member) (list addrs) {
	for _, m := range members {
		list = append(list, m.Addr)
	}
	return list
}

// permits reports whether an answer is right.
func (o outcome) permits(a *Answer) bool {
	switch {
	case a.Failed || o.failed:
		return a.Failed == o.failed
	case empty(a.Addrs) || len(o.pools) == 0:
		return len(a.Addrs)+len(o.pools) == 0
	case len(slices.Compact(slices.Clone(a.Addrs))) < len(a.Addrs):
		return false
	case a.Name.SRV:
		return o.permitsSRV(a)
	}
	return slices.ContainsFunc(o.pools, func(p pool) bool {
		// A reply is full, unless it lacks only members that warm up.
		missing := func(m Member) bool { return !slices.Contains(a.Addrs, m.Addr) && !slices.Contains(o.cold, m.Addr) }
		most := cmp.Or(o.answers, len(p.members))
		return includes(p.members, a.Addrs) && (len(a.Addrs) == most || (len(a.Addrs) < most && !slices.ContainsFunc(p.members, missing)))
	})
}

// permitsSRV reports whether a reply has every instance with a share, and weights that follow the shares.
func (o outcome) permitsSRV(a *Answer) bool {
	const largestWeight = 65535
	shares, largest := map[netip.Addr]float64{}, 0.0
	for _, p := range o.pools {
		var sum float64
		for _, m := range p.members {
			sum += float64(m.Weight)
		}
		for _, m := range p.members {
			shares[m.Addr] += p.share * float64(m.Weight) / sum
			largest = max(largest, shares[m.Addr])
		}
	}
	known, onPort := !o.fallback && empty(o.cold), a.Name.Route != 0
	if known && onPort && !o.permitsPortWeights(a.Weights, shares) {
		return false
	}
	for _, addr := range a.Addrs {
		share, ok := shares[addr]
		exact := known && !onPort && o.inEffect()
		if !ok || a.Weights[addr] < 1 || (exact && math.Abs(float64(a.Weights[addr])-share/largest*largestWeight) > 1.5) {
			return false
		}
	}
	return o.fallback || len(a.Addrs) == len(shares)
}

// String describes the outcome of the first scenario, for a violation.
func (o outcome) String() string {
	text := "one right answer is SERVFAIL"
	if !o.failed {
		text = "the levels with a share may be:"
	}
	for _, p := range o.pools {
		text += fmt.Sprintf(" %.3g for %v", p.share, addrsOf(p.members))
	}
	return text
}

// draw is an answer with Sticky, and the only outcome that it can have come from.
type draw struct {
	outcome
	*Answer
}

// sticky compares an answer with the agent's last one whose outcome was certain. It must be the same if the outcome is,
// or if a single level has only lost other instances.
func (t *trial) sticky(now outcome) *Violation {
	if !now.sticky || notEmpty(now.cold) || now.fallback || t.Name.SRV {
		return nil
	}
	last := t.memory.draw
	t.memory.draw = draw{now, t.Answer}
	if last.Answer == nil || !reflect.DeepEqual(last.settings, now.settings) {
		return nil
	}
	gained := func(m Member) bool { return !slices.Contains(last.pools[0].members, m) }
	shrunk := len(last.pools) == 1 && len(now.pools) == 1 && !slices.ContainsFunc(now.pools[0].members, gained)
	if !reflect.DeepEqual(last.pools, now.pools) && !(shrunk && includes(now.pools[0].members, last.Addrs)) {
		return nil
	}
	t.apply(Sticky)
	if !slices.Equal(last.Addrs, t.Addrs) {
		former := fmt.Sprintf("it had %v at %s", last.Addrs, Clock(last.Asked))
		return t.wrong(Sticky, "a client has moved away from a healthy instance", former)
	}
	return nil
}
