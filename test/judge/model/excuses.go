package model

import (
	"slices"
	"time"
)

// This file counts the uses of the exemptions.

// excuses is a set of exemptions.
type excuses []Exemption

// add notes an exemption if its condition holds, and returns the condition.
func (list *excuses) add(e Exemption, condition bool) bool {
	if condition && !slices.Contains(*list, e) {
		*list = append(*list, e)
	}
	return condition
}

// exempt notes that the answer uses an exemption if its condition holds, and returns the condition. Callers ask last, when nothing
// else would make the answer right.
func (t *trial) exempt(e Exemption, condition bool) bool { return t.used.add(e, condition) }

// exempt is trial.exempt for a scene. A strict network grants none.
func (n network) exempt(e Exemption, condition bool) bool {
	return !n.strict && n.used.add(e, condition)
}

// excused returns the answer to a question about a scene, and the answer without exemptions. If they differ, it also returns the
// exemptions that were used.
func excused[V comparable](n network, ask func(network) V) (got, strict V, used excuses) {
	n.used = &used
	if got = ask(n); len(used) == 0 {
		return got, got, nil
	}
	n.strict = true
	if strict = ask(n); strict == got {
		return got, got, nil
	}
	return got, strict, used
}

// inherit notes that the answer uses the exemptions that the scenes have had since a time.
func (t *trial) inherit(s series[excuses], since time.Duration) {
	for _, sp := range s.between(since, t.Done) {
		for _, e := range sp.value {
			t.exempt(e, true)
		}
	}
}

// inheritReach notes the exemptions without which a stale or failed answer would have had a current server.
func (t *trial) inheritReach() {
	if !t.Stale && !t.Failed {
		return
	}
	t.inherit(t.self.reachExcuses[t.own], t.Asked-catchUp)
	for _, x := range t.targets {
		t.inherit(t.self.reachExcuses[x.DC], t.Asked-catchUp)
	}
}
