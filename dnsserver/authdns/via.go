package authdns

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file decides which upstream DNS servers answer a name.

// Via identifies the upstream DNS servers that answer a name. The zero Via means the recursors.
type Via struct {
	Zone    string   // a forwarded zone, or a name that a user's zone delegates
	Servers []string // the forwarded zone's servers, in the syntax of dnszone.ParseServer
	InFile  bool     // the forwarded zone is in this agent's configuration
}

// MaxForwardZones is how many zones an agent's configuration may forward.
const MaxForwardZones = dnszone.MaxZones

// ParseForwardZones validates Settings.ForwardZones and returns the zones as a list, which may be nil.
func (z *Zone) ParseForwardZones() (*dnszone.List, error) {
	if len(z.opt.ForwardZones) > MaxForwardZones {
		return nil, fmt.Errorf("%d zones are given, and the limit is %d", len(z.opt.ForwardZones), MaxForwardZones)
	}
	var all []dnszone.ListEntry
	for _, text := range slices.Sorted(maps.Keys(z.opt.ForwardZones)) {
		listed, err := z.parseForwardZone(text, z.opt.ForwardZones[text])
		if err == nil && slices.ContainsFunc(all, func(l dnszone.ListEntry) bool { return l.Name == listed.Name }) {
			err = errors.New("the zone is listed twice")
		}
		if err != nil {
			return nil, fmt.Errorf("%.100q: %w", text, err)
		}
		all = append(all, listed)
	}
	return dnszone.NewList(all), nil
}

// InFile returns the forwarded zones of the agent's configuration, or nil.
func (z *Zone) InFile() *dnszone.List { return z.forwarded }

func (z *Zone) parseForwardZone(text string, servers []string) (l dnszone.ListEntry, err error) {
	if l.Name, err = dnszone.ParseZoneName(text); err != nil {
		return l, err
	}
	if n := z.Parse(l.Name); n.Kind != Outside && !n.Arpa {
		return l, errors.New("the zone is within the agent's domain")
	}
	if servers, err = dnszone.NormalizeServers(servers); err != nil {
		return l, err
	}
	l.Forward = &dnszone.Forward{Servers: servers}
	return l, z.CheckServers(servers)
}

// CheckServers validates the server list of a forwarded zone. A server given by name must be a service, a prepared query or a node.
func (z *Zone) CheckServers(servers []string) error {
	for _, text := range servers {
		to, err := dnszone.ParseServer(text)
		if err == nil && text != dnszone.Recursors && to.Name != "" && !new(z.Parse(to.Name)).Aliasable() {
			return fmt.Errorf("%s is neither an IP address nor a service, a prepared query or a node, such as resolver.service.%s",
				dnszone.Display(to.Name), dnszone.Display(z.primary.name))
		}
	}
	return nil
}

// closest returns the most specific zone that contains the canonical name. On a tie, a forwarded zone in the agent's configuration
// wins over a stored zone.
func (z *Zone) closest(zones *dnszone.List, name string) (_ dnszone.ListEntry, inFile, ok bool) {
	listed, ok := zones.Closest(name)
	if own, found := z.forwarded.Closest(name); found && len(own.Name) >= len(listed.Name) {
		return own, true, true
	}
	return listed, false, ok
}

// forwardersOf returns the servers of the closest forwarded zone that contains the canonical name, or nil if the recursors should
// answer. It ignores zones that hold records.
func (z *Zone) forwardersOf(zones *dnszone.List, name string) *Via {
	listed, ok := zones.ClosestForwarded(name)
	if own, found := z.forwarded.Closest(name); found && len(own.Name) >= len(listed.Name) {
		return z.viaOf(own, true)
	}
	if !ok {
		return nil
	}
	return z.viaOf(listed, false)
}

// isForwarded reports whether a forwarded zone contains the canonical name.
func (z *Zone) isForwarded(zones *dnszone.List, name string) bool {
	_, stored := zones.ClosestForwarded(name)
	_, inFile := z.forwarded.Closest(name)
	return stored || inFile
}

// ForPrograms returns the zone for the programs of a machine whose resolv.conf names the agent. They get the recursors' name for an
// address outside all zones, as they did before the agent was there.
func (z *Zone) ForPrograms() *Zone {
	other := *z
	other.forPrograms = true
	return &other
}

// preferRecursors sends the reverse name of an address to the recursors, and leaves the catalog as the fallback.
func (q *query) preferRecursors() {
	if q.name.Kind == Reverse && !q.localOnly {
		q.via, q.shared = new(Via), true
	}
}

// viaOf returns the servers of a forwarded zone, or nil if the zone is configured to use the recursors.
func (z *Zone) viaOf(listed dnszone.ListEntry, inFile bool) *Via {
	servers := listed.Forward.In(z.agentDatacenter)
	if slices.Contains(servers, dnszone.Recursors) {
		return nil
	}
	return &Via{listed.Name, servers, inFile}
}

// Forwarded returns the forwarded zones in effect on this agent, except those that are configured to use the recursors.
func (z *Zone) Forwarded(ctx context.Context) (all []Via) {
	zones, seen := z.src.Zones(ctx), map[string]bool{}
	for _, list := range []*dnszone.List{z.forwarded, zones} {
		if list == nil {
			continue
		}
		for _, listed := range list.Forwarded {
			if via := z.viaOf(listed, list == z.forwarded); via != nil && !seen[listed.Name] {
				all = append(all, *via)
			}
			seen[listed.Name] = true
		}
	}
	return all
}

// Elsewhere returns the upstream servers that answer name. It reports false if this agent answers the name itself, or may have
// records for it too.
func (z *Zone) Elsewhere(ctx context.Context, name Name, qtype uint16) (Via, bool) {
	q := &query{z: z, ctx: ctx, remoteCtx: ctx, name: name, qtype: qtype}
	switch f, err := q.find(); {
	case err != nil, q.shared:
		return Via{}, false
	case f != nil && f.refers(qtype):
		return Via{Zone: f.Name}, true
	case f != nil:
		return Via{}, false
	case q.via != nil:
		return *q.via, true
	}
	return Via{}, name.Kind == Outside || (name.Arpa && name.Kind != Reverse)
}

// refers reports whether the query must be referred to a delegation's servers. A DS query at the delegation point is not referred.
func (f *zoneMatch) refers(qtype uint16) bool {
	return f.Outcome == dnszone.Delegated && (qtype != dns.TypeDS || f.Name != f.name)
}

// findInParent handles a DS query for a zone apex, which the parent zone answers (RFC 4035, section 3.1.4.1). If the parent is a
// user-defined zone, findInParent returns the name's match in that zone. If the parent is served upstream, it sets q.via. ok is
// false if the child zone must answer instead.
func (q *query) findInParent(zones *dnszone.List, name string) (_ *zoneMatch, ok bool) {
	at, _ := dns.NextLabel(name, 0)
	above := dns.Fqdn(name[at:])
	if parent, _, listed := q.z.closest(zones, above); listed && parent.Forward == nil {
		f, _ := q.findIn(parent, name)
		switch {
		case f == nil:
			return nil, false
		case f.Outcome == dnszone.Delegated:
			return f, true
		case !parent.FallThrough:
			return f.emptied(), true
		}
	}
	via := q.z.forwardersOf(zones, above)
	if via == nil && q.z.opt.Recursors && !dnszone.Within(name, q.z.primary.name) {
		via = new(Via)
	}
	if via == nil || q.localOnly {
		return nil, false
	}
	q.via, q.shared = via, true
	return nil, true
}

// AnswerLocalOnly answers from local data only, for a name that both this agent and upstream servers may have (see Reply.Shared). It
// reports false if the name does not exist locally.
func (z *Zone) AnswerLocalOnly(ctx context.Context, name Name, qtype uint16) (Reply, bool) {
	r := z.run(ctx, &query{name: name, qtype: qtype, localOnly: true})
	return r, r.Rcode == dns.RcodeSuccess && (r.Own != nil || name.Kind == Reverse)
}

// ZoneOf returns the most specific zone that contains name. inFile reports whether that zone comes from the agent's configuration.
func (z *Zone) ZoneOf(ctx context.Context, name string) (_ dnszone.ListEntry, inFile, ok bool) {
	return z.closest(z.src.Zones(ctx), catalog.Fold(name))
}
