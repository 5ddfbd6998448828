// Package roster decides whether a datacenter exists.
//
// A name such as web.service.dc2.consul may be NXDOMAIN for its datacenter only if the agent has a complete list that lacks dc2 (R1).
// Servers and client agents collect their Facts, and Facts.List turns them into a List. DNS, its fast path, prepared queries and the
// proxy all read that List.
//
// For example, a rebuilt hub has the branch "shop" in its ledger, but the branch has not dialed it yet. The verdict on "shop" is
// Missing, so its names are SERVFAIL. The verdict on the mistyped "shpo" is Absent, so its names are NXDOMAIN.
package roster

import (
	"context"
	"slices"
)

// Facts are what an agent has heard about datacenters.
type Facts struct {
	Own string
	// Pool lists the datacenters with live or failed servers, nearest first. A client agent gets them from its servers.
	Pool []string
	// Saved lists the datacenters that the agent remembers until the pool has confirmed them.
	Saved []string
	// Followed lists the followed clusters of Consul.
	Followed []string
	// Enrolled lists the sites of the ledger that are not revoked. A client agent gets the missing ones from its servers.
	Enrolled []string
	// Forgotten lists the datacenters that an operator has removed. The pool expels their servers by itself.
	Forgotten []string
	Waits     Waits
}

// Waits are the reasons why an agent may not have heard of a datacenter yet.
type Waits struct {
	Join    bool // the server has not joined the WAN pool through retry_join_wan or its hub
	Links   bool // the server was restored on empty disks, and sites may still dial it
	Peers   bool // the server is new, and lacks a datacenter that the other local servers may know
	Servers bool // the client agent has had no reply from a server, or that server waits
}

// List is an agent's list of datacenters. Its slices are immutable.
type List struct {
	// Known is the result of "consul catalog datacenters": the own datacenter, and then the others by distance.
	Known []string
	// Missing lists the enrolled sites of which no server is known.
	Missing []string
	// Partial is set if there may be further datacenters.
	Partial bool
}

// Source returns the present List. It may ask a server, but returns when ctx is done.
type Source func(ctx context.Context) List

// Of returns the Source of a complete list that never changes.
func Of(known ...string) Source { return func(context.Context) List { return List{Known: known} } }

// List combines the facts.
func (f Facts) List() List {
	l := List{Known: []string{f.Own}, Partial: f.Waits != Waits{}}
	listed := map[string]bool{f.Own: true}
	for _, dc := range slices.Concat(f.Pool, f.Saved, f.Followed) {
		if !listed[dc] {
			l.Known, listed[dc] = append(l.Known, dc), true
		}
	}
	for _, dc := range f.Enrolled {
		if !listed[dc] && !slices.Contains(f.Forgotten, dc) {
			l.Missing, listed[dc] = append(l.Missing, dc), true
		}
	}
	return l
}

// Verdict says whether a datacenter exists.
type Verdict uint8

const (
	Unknown Verdict = iota // it may exist, so its names are SERVFAIL
	Exists                 // its names come from its servers, or from the agent's memory
	Missing                // it exists and cannot be asked, so failover treats it as lost
	Absent                 // it does not exist, so its names are NXDOMAIN
)

// Decide returns the verdict on a datacenter.
func (l List) Decide(datacenter string) Verdict {
	switch {
	case slices.Contains(l.Known, datacenter):
		return Exists
	case slices.Contains(l.Missing, datacenter):
		return Missing
	case l.Partial:
		return Unknown
	}
	return Absent
}

// All returns the datacenters that exist, nearest first. The missing ones come last.
func (l List) All() []string { return append(slices.Clip(l.Known), l.Missing...) }

// Equal reports whether both lists give the same verdicts and the same order.
func (l List) Equal(o List) bool {
	return l.Partial == o.Partial && slices.Equal(l.Known, o.Known) && slices.Equal(l.Missing, o.Missing)
}
