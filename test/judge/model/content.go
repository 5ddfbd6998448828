package model

import (
	"net/netip"
	"slices"
	"time"
)

// This file judges what an answer says, by R1 to R3 and G2.

// denial judges NXDOMAIN and empty answers.
func (t *trial) denial() *Violation {
	t.apply(R1)
	for _, x := range t.targets {
		switch {
		case t.current(x, empty), t.exempt(DatacenterGone, x.absent):
		case !t.Stale:
			return t.wrong(R1, "no instances and no stale mark, although there are instances", x.DC.String())
		case !t.mayBeEmpty(x):
			return t.wrong(R1, "no instances, although there were some when the agent last heard of them", x.DC.String())
		}
	}
	return nil
}

// failure judges errors by G2. The check currency demands an answer where a server can be reached.
func (t *trial) failure() *Violation {
	if t.Name.HTTP {
		return nil
	}
	if !slices.ContainsFunc(t.targets, t.mustKeep) {
		former := t.memories[asked{t.Agent, t.self.resets.at(t.self.resets.at(t.Done).from - 1).value, t.Name.ID(), t.Token}]
		t.exempt(NewDisk, t.memory.answered == always && former != nil && former.answered != always)
		return nil
	}
	return t.wrong(G2, "an error for a name that the agent has answered before", "")
}

// mustKeep reports whether the agent's last answer had instances of x, and the agent must still have some.
func (t *trial) mustKeep(x *target) bool {
	since := t.memory.answered
	if !slices.Contains(t.memory.sources, x.Target) {
		return false
	}
	_, saved := t.kept(x)
	// After a stale answer, the agent can learn of a time without instances that lies before that answer.
	return !t.exempt(EmptiedName, x.history.some(min(since, x.heard), t.Done, empty)) &&
		!t.exempt(DatacenterGone, x.forgotten) &&
		!t.exempt(TokenRefused, t.wasRefused(since)) &&
		!t.exempt(UnsavedName, !saved && t.crashedBeforeSave(x, since)) &&
		!t.exempt(ReaderUnchecked, t.lostRights(since))
}

// wasRefused reports whether a datacenter on which the name may depend has refused the agent's token since a time. A remote name may
// pass through any datacenter.
func (t *trial) wasRefused(since time.Duration) bool {
	accepted := t.self.atHome
	if slices.ContainsFunc(t.targets, func(x *target) bool { return x.DC != t.own }) {
		accepted = t.self.accepted
	}
	return !holds(accepted, true, since-catchUp, t.Done)
}

// orders returns the orders in which the targets may be tried.
func (t *trial) orders() [][]*target {
	if t.Name.Mode != Nearest {
		return [][]*target{t.targets}
	}
	all := [][]*target{t.targets[:1]}
	for _, x := range t.targets[1:] {
		var longer [][]*target
		for _, order := range all {
			for at := len(order); at > 0; at-- {
				longer = append(longer, slices.Insert(slices.Clone(order), at, x))
			}
		}
		all = longer
	}
	return all
}

// choice judges an answer that has the instances of one target.
func (t *trial) choice() *Violation {
	t.apply(R3)
	if t.Stale && len(t.targets) == 1 {
		t.apply(G2)
	}
	i := slices.IndexFunc(t.targets, func(x *target) bool { return t.current(x, same(t.Addrs)) })
	if i < 0 || t.Stale { // a machine that has moved gives two targets the same instances, but at different times
		i = slices.IndexFunc(t.targets, func(x *target) bool { return x.history.some(always, t.Done, same(t.Addrs)) })
	}
	if i < 0 {
		return t.wrong(R3, "no target of the name ever had these instances", "")
	}
	t.source = t.targets[i]
	if v := t.age(t.source, t.Addrs); v != nil {
		return v
	}
	if v := t.lost(t.source); v != nil {
		return v
	}
	var v *Violation
	for _, order := range t.orders() {
		if v = t.passedOver(order[:slices.Index(order, t.source)]); v == nil {
			break
		}
	}
	return v
}

func same(want addrs) func(addrs) bool { return func(a addrs) bool { return slices.Equal(a, want) } }

// age checks that the addresses from x are recent enough.
func (t *trial) age(x *target, got addrs) *Violation {
	switch {
	case x.gone:
		return t.wrong(R3, "instances of a datacenter that was forgotten", x.DC.String())
	case t.current(x, same(got)):
		return nil
	case !t.Stale:
		return t.wrong(R3, "old instances without the stale mark", x.DC.String())
	case x.settled:
		return t.wrong(R3, "old instances, although a current server can be reached", x.DC.String())
	}
	older := func(shown time.Duration, ok bool) bool {
		return ok && !x.history.some(shown-x.fresh, t.Done, same(got))
	}
	last, ok := t.memory.shown[x.Target]
	if older(last, ok) && !t.exempt(OneQueryResult, t.memory.displaced[x.Target]) && !t.exempt(UnsavedName, !older(t.kept(x))) {
		return t.wrong(R3, "instances that are older than those of an earlier answer", x.DC.String())
	}
	return nil
}

// lost checks that an answer comes from a lost datacenter only as a last resort.
func (t *trial) lost(x *target) *Violation {
	if len(t.targets) > 1 && slices.ContainsFunc(t.targets, func(o *target) bool { return o.mustBeLost }) {
		t.apply(R2)
	}
	if !x.mustBeLost {
		return nil
	}
	for _, other := range t.targets {
		if t.available(other) {
			return t.wrong(R2, "instances of a lost datacenter, although another target has some", x.DC.String()+" is lost")
		}
		if t.Name.Mode != Union && other != x && t.outlived(other, x) {
			return t.wrong(R2, "the last known answer is not that of the target that was current most recently", other.DC.String())
		}
	}
	return nil
}

// outlived reports whether the agent answered from a when b had long been unreachable, as it still is, and whether it has met no server
// with newer names of b.
func (t *trial) outlived(a, b *target) bool {
	shown, ok := t.memory.shown[a.Target]
	long := shown - surely - t.delay(b)
	return ok && !a.forgotten && !a.history.some(shown-a.fresh, t.Done, empty) && t.self.starts.at(t.Done).from < shown &&
		holds(t.self.reach[b.DC], unreachable, long, t.Done) && t.self.offered[b.DC].at(t.Done).value <= long
}

// passedOver checks that each target may be left out: it is empty, lost or unknown.
func (t *trial) passedOver(skipped []*target) *Violation {
	for _, x := range skipped {
		t.apply(R2)
		if !x.mayBeLost && !t.mayBeEmpty(x) && !t.exempt(UnknownTarget, !t.knows(x)) {
			return t.wrong(R2, "passed over a target that has instances and is not lost", x.DC.String())
		}
		t.exempt(Suspend, x.DC != t.own && t.self.hasSlept(t.Asked) && !t.current(x, empty))
	}
	return nil
}

// knows reports whether the agent certainly has instances of x, current or last known ones.
func (t *trial) knows(x *target) bool {
	shown, ok := t.memory.shown[x.Target]
	return x.settled || x.lags || (ok && !t.Name.Query && t.undisturbed(shown))
}

// undisturbed reports whether the agent has been running with a valid token since a time.
func (t *trial) undisturbed(since time.Duration) bool {
	return t.self.starts.at(t.Done).from < since && holds(t.self.accepted, true, since-catchUp, t.Done)
}

// from returns the answer's addresses that x has ever had.
func (t *trial) from(x *target) addrs {
	return slices.DeleteFunc(slices.Clone(t.Addrs), func(addr netip.Addr) bool {
		return !x.history.some(always, t.Done, func(a addrs) bool { return slices.Contains(a, addr) })
	})
}

// union judges an answer with the instances of all targets.
func (t *trial) union() *Violation {
	t.apply(R3)
	left := len(t.Addrs)
	for _, x := range t.targets {
		part := t.from(x)
		left -= len(part)
		var v *Violation
		switch {
		case notEmpty(part):
			if v = t.age(x, part); v == nil {
				v = t.lost(x)
			}
		case !t.Stale && !x.mayBeLost && !t.current(x, empty) && !t.exempt(DatacenterGone, x.absent):
			v = t.wrong(R3, "a datacenter is missing, and there is no stale mark", x.DC.String())
		default:
			v = t.passedOver([]*target{x})
		}
		if v != nil {
			return v
		}
	}
	if left > 0 {
		return t.wrong(R3, "no target of the name ever had these instances", "")
	}
	return nil
}

// currency checks that an answer is neither stale nor an error while the servers that it depends on can
// be reached, and that a lost datacenter causes no error while another target has instances.
func (t *trial) currency() *Violation {
	if !t.Stale && !t.Failed {
		return nil
	}
	// These names depend on definitions in the own datacenter, or on its list of the other ones.
	if (len(t.targets) != 1 || t.Name.Query || t.Name.Redirect) && !t.self.settled(t.own, t.Asked, t.Done) {
		return nil
	}
	if t.exempt(ExecutionByLeader, t.Name.HTTP && !holds(t.self.hasLeader, true, t.Asked-catchUp, t.Done)) {
		return nil
	}
	if len(t.targets) == 0 && t.mayLackDatacenters() {
		return nil
	}
	var v *Violation
	for _, order := range t.orders() {
		if v = t.currencyOf(order); v == nil {
			return nil
		}
	}
	if t.restsOnOtherName() || t.missesFirstLookup() {
		return nil
	}
	return v
}

func (t *trial) currencyOf(order []*target) *Violation {
	var passedLost, found bool
	for _, x := range order {
		switch {
		case x.mustBeLost && len(order) > 1:
			passedLost = true
		case !x.settled, x.mayBeLost && len(order) > 1:
			return nil
		case t.available(x):
			found = true
		}
		if found && t.Name.Mode != Union {
			break
		}
	}
	// A new server may not know all datacenters yet, and then denies no name that could be in one (docs/concepts/outages.md).
	// It marks the answer for all datacenters as stale.
	open := t.Name.Mode == Nearest || t.Name.Mode == Union
	unsure := (t.Failed && open && !found) || (!t.Failed && t.Name.Mode == Union)
	switch {
	case unsure && t.mayLackDatacenters():
	case !passedLost && t.Failed:
		return t.wrong(R3, "an error, although a current server can be reached", "")
	case !passedLost:
		return t.wrong(R3, "stale, although a current server can be reached", "")
	case found && t.Failed:
		return t.wrong(R2, "an error because of a lost datacenter, although another target has instances", "")
	}
	return nil
}
