package dnsserver

import (
	"slices"
	"sync/atomic"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/clientnet"
	"consul.internal/view"
)

// This file keeps the server in sync with the client-networks config entry, which arrives with the list of DNS zones.

// entryNetworks holds the networks of the config entry from which a live value was compiled.
type entryNetworks struct {
	list    []clientnet.Network
	checked atomic.Uint64 // the version of the view in which the entry last had these networks
}

// current applies any change of the client-networks config entry and then returns s.live.
func (s *Server) current() *live {
	if s.fast == nil {
		return s.live.Load()
	}
	own := s.fast.source.Validity("")
	return s.updated(s.live.Load(), &own)
}

// updated returns old, or its replacement if the config entry has changed. own is the state of the local datacenter's view. A
// replacement has no packed answers, because the existing answers are keyed by the old networks' numbers.
func (s *Server) updated(old *live, own *view.Validity) *live {
	version := uint64(s.fast.routing.changes.Load()+1)<<32 | uint64(uint32(own.Stamp(false)))
	if old.entry.checked.Load() == version {
		return old
	}
	zones := s.deps.Source.Zones(s.fast.noLock)
	if zones.Unknown() {
		return old
	}
	if slices.Equal(zones.ClientNetworks(), old.entry.list) {
		old.entry.checked.Store(version)
		return old
	}
	next := s.compile(old.cfg, zones.ClientNetworks())
	next.observer = old.observer
	s.live.CompareAndSwap(old, next) // if a reload has won, the next query tries again
	s.fast.routing.changes.Add(1)
	return next
}

// with returns l, or a copy of it that answers from the given zone.
func (l *live) with(z *authdns.Zone) *live {
	if z == l.zone {
		return l
	}
	other := *l
	other.zone = z
	return &other
}

// variesByHome reports whether a client with a different home datacenter might get the agent's own records instead of the forwarded reply
// r. Such records can come from that datacenter's catalog, or be specific to that datacenter in a user's DNS zone.
func (l *live) variesByHome(r *dns.Msg) bool {
	if !l.zone.Networks().AnyAway() {
		return false
	}
	mayOwn := func(name string) bool {
		listed, _, ok := l.zone.ZoneOf(view.NoWait(), name)
		return (ok && listed.Forward == nil) || isReverse(name)
	}
	return mayOwn(r.Question[0].Name) || slices.ContainsFunc(r.Answer, func(rr dns.RR) bool {
		cname, ok := rr.(*dns.CNAME)
		return ok && mayOwn(cname.Target)
	})
}

// narrowScope limits the client subnet scope of the forwarded reply r to the client's network.
func (req *request) narrowScope(r *dns.Msg) {
	own, addr := r.IsEdns0(), req.clientAddr()
	if own == nil {
		return
	}
	for i, o := range own.Option {
		if e, ok := o.(*dns.EDNS0_SUBNET); ok {
			narrow := *e // the cache may share e
			narrow.SourceScope = max(e.SourceScope, scopeOf(e.SourceNetmask, addr, req.live.zone.Networks().Scope(addr), false))
			own.Option[i] = &narrow
		}
	}
}
