package view

import (
	"slices"

	"consul.internal/model/dnszone"
)

// This file keeps DNS zones private after the agent has lost its DNS token. The replacement token is valid, but may hide zones.
// Hidden zones stay in the list of zones, and their lookups fail as they do while a token is refused.

// ErrLostToken is returned for a DNS zone that the agent may no longer read. It matches ErrNoRights under errors.Is.
var ErrLostToken = refusal("this agent has lost its token for DNS queries, and may not read the DNS zone without it: set acl.tokens.dns")

// LostToken reports whether the agent has lost its DNS token. A nil LostToken never reports a loss.
type LostToken func() bool

func (f LostToken) now() bool { return f != nil && f() }

// KeepingZones makes l keep all DNS zones private while the token is lost. It returns l.
func (l *Local) KeepingZones(lost LostToken) *Local {
	l.lost = lost
	return l
}

func (l *Local) lostToken() bool  { return l.lost.now() }
func (m *Mirror) lostToken() bool { return m.deps.LostToken.now() }

// withUnlisted returns own, which may be nil, together with the zones that only other has. Without any zone it returns nil.
func withUnlisted(other, own *dnszone.List) *dnszone.List {
	all := slices.DeleteFunc(slices.Concat(other.Zones, other.Forwarded), func(z dnszone.ListEntry) bool {
		closest, _ := own.Closest(z.Name)
		return closest.Name == z.Name
	})
	if own != nil {
		all = slices.Concat(own.Zones, own.Forwarded, all)
	}
	list := dnszone.NewList(all)
	if list != nil {
		list.Clients = own.ClientNetworks()
	}
	return list
}
