package dnsserver

import (
	"cmp"
	"strings"
	"time"

	"github.com/hashicorp/go-uuid"
	"github.com/miekg/dns"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file reports the outcome of each lookup to the table of failing names. A packed answer carries the key of its name.

// Failing returns the names that this agent's clients ask for in vain.
func (d Direct) Failing() []failing.Name { return d.s.failing.Names() }

// watchedLookup is a lookup as the table of failing names sees it.
type watchedLookup struct {
	key     failing.Key
	subject failing.Subject // has no Object if the name may not enter the table
	missing bool
}

func (s *Server) keyOf(name, home string) failing.Key {
	var wire [maxQueryName]byte
	n, err := dns.PackDomainName(name, wire[:], 0, nil, false)
	if err != nil {
		return 0
	}
	return s.failing.Key(wire[:n], home)
}

// watch describes the lookup of a name, which has got the reply a from the zone z. All names of a wildcard count as one, and so do those of
// a template that lead to one service.
func (s *Server) watch(live *live, z *authdns.Zone, name authdns.Name, a *authdns.Reply) (w watchedLookup) {
	text := catalog.Fold(name.Owner)
	shown := text
	switch {
	case a.Own != nil:
		if owner := a.Own.Match.Name; len(a.Own.Match.Sets) > 0 && strings.HasPrefix(owner, "*.") {
			text, shown = owner, owner
		}
		w.subject.Resource, w.subject.Object = acl.DNSZone, dnszone.Display(a.Own.Zone)
	case name.Kind == authdns.Service, name.Kind == authdns.Mesh:
		w.subject.Resource, w.subject.Object = acl.Service, name.Label
	case name.Kind == authdns.Node:
		w.subject.Resource, w.subject.Object = acl.Node, name.Label
	case name.Kind == authdns.Query && a.Executed != nil:
		w.subject.Resource, w.subject.Object = acl.Service, a.Executed.Service
		if by := a.Executed.Executed; by.Varying {
			text = strings.Replace(text, name.Label, strings.TrimSuffix(by.Label, "*")+catalog.Fold(a.Executed.Service), 1)
			shown = text
		} else if _, err := uuid.ParseUUID(name.Label); err == nil { // whoever knows the ID can execute the query
			shown = strings.Replace(text, name.Label, name.Label[:8], 1)
		}
	}
	w.key = s.keyOf(text, z.Home())
	if unmatched := a.Own == nil || len(a.Own.Match.Sets) == 0; unmatched && name.Kind == authdns.Outside && !s.failing.Has(w.key) {
		_, parent, _ := strings.Cut(text, ".")
		if wildcard := s.keyOf("*."+parent, z.Home()); s.failing.Has(wildcard) { // it may just have been deleted
			w.key = wildcard
		}
	}
	w.subject.Name, w.subject.Datacenter = strings.TrimSuffix(shown, "."), cmp.Or(z.Home(), live.cfg.Datacenter)
	w.missing = a.Err == nil && !a.HasRegistered()
	return w
}

// noteOutcome records a lookup on the slow path, whose final reply is r.
func (s *Server) noteOutcome(req *request, name authdns.Name, a *authdns.Reply, r *dns.Msg) {
	qtype := req.question().Qtype
	if !req.from.real || !failing.Counts(qtype) {
		return
	}
	w, now := s.watch(req.live, req.live.zone, name, a), time.Now()
	outcome := outcomeOf(r.Rcode == dns.RcodeSuccess && (len(r.Answer) > 0 || r.Truncated), w.missing)
	if s.failing.Note(w.key, qtype, outcome, now) && w.subject.Object != "" {
		s.failing.Enter(w.key, w.subject, qtype, now)
	}
}

func outcomeOf(answered, missing bool) failing.Outcome {
	switch {
	case answered:
		return failing.Answered
	case missing:
		return failing.Missing
	}
	return failing.Failed
}

// notePacked records a lookup that the entry e answers. It reports false if the slow path must answer, because the name has to enter the
// table again.
func (c *responder) notePacked(q *fastpath.Query, e *fastpath.Entry) bool {
	a := e.Answer()
	outcome := outcomeOf(!a.Has(fastpath.Empty), a.Has(fastpath.Missing))
	return e.Watched() == 0 || !c.s.failing.Note(failing.Key(e.Watched()), q.Type, outcome, c.now)
}

// noteUnpacked records a lookup of a name that this agent does not have.
func (c *responder) noteUnpacked(q *fastpath.Query, from client, outcome failing.Outcome) {
	home := ""
	if place := c.live.packed.away(q, from); place != nil {
		home = place.Home
	}
	c.s.failing.Note(c.s.failing.Key(q.Name(), home), q.Type, outcome, c.now)
}
