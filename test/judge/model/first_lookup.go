package model

import (
	"slices"
	"time"
)

// This file checks the stated limit of R3 for the first lookup of a name.

// SecondLookup is the time after a failed first lookup at which the name must be answered. The run asks again then.
const SecondLookup = 2 * time.Second

// Dial is an agent's attempt to connect to the port of a server.
type Dial struct {
	Agent int
	At    time.Duration
}

// missesFirstLookup reports whether the limit covers a SERVFAIL: the name is not in memory, the agent or a server on the way was
// opening a connection, and no lookup has failed in this way SecondLookup or more ago.
func (t *trial) missesFirstLookup() bool {
	isDNS := !t.Name.HTTP && t.Name.Route == 0
	if !t.Failed || !isDNS || t.isSecondLookup() || t.hasInMemory() || !slices.ContainsFunc(t.Dials, t.waitsFor) {
		return false
	}
	if t.memory.missed == nil {
		t.memory.missed = t.Answer
	}
	return t.exempt(FirstLookup, true)
}

func (t *trial) isSecondLookup() bool {
	return t.memory.missed != nil && t.Asked >= t.memory.missed.Asked+SecondLookup
}

// hasInMemory reports whether the agent still follows a name that it has answered. It keeps no subscription for a denied name.
func (t *trial) hasInMemory() bool {
	last := t.memory.replied
	return last != nil && notEmpty(last.Addrs) && t.Asked-last.Asked < followLimit && t.undisturbed(last.Asked)
}

// waitsFor reports whether the answer may have needed a connection. Its handshakes may have begun before the query.
func (t *trial) waitsFor(d Dial) bool {
	if d.At < t.Asked-remoteLimit || d.At > t.Done {
		return false
	}
	dialer := t.Agents[d.Agent]
	onTheWay := func(x *target) bool {
		throughHub := dialer.DC == t.Hub && (t.Linked[t.own] || t.Linked[x.DC])
		return x.DC != t.own && (dialer.DC == t.own || throughHub)
	}
	return d.Agent == t.Agent || (dialer.Server && slices.ContainsFunc(t.targets, onTheWay))
}
