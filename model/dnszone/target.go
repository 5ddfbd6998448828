package dnszone

import (
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// This file finds likely mistakes in the target names of records. Such records are still accepted, as in BIND.

// Flaw is a likely mistake in the target name of a record.
type Flaw uint8

const (
	NoFlaw      Flaw = iota
	NoDomain         // the name has one label
	HostIsCNAME      // the host of an NS, MX or SRV record has a CNAME record (RFC 2181, section 10.3; RFC 2782)
	NoAddress        // the host of an NS, MX or SRV record is within the zone, but has no address
	// LostDot suggests a forgotten final dot in a type other than NS, MX or SRV. The target does not exist, and looks like a full
	// name with the zone's name appended.
	LostDot
)

// namesHost reports whether records of this type point to a host that must have addresses.
func (t Type) namesHost() bool { return t == NS || uint16(t) == dns.TypeMX || uint16(t) == dns.TypeSRV }

// Flaw returns the first flawed target name in s, with its flaw. The elsewhere function reports whether a name within the zone is
// answered by something other than z. Flaw skips such targets.
func (z *Zone) Flaw(s *Set, elsewhere func(name string) bool) (Flaw, string) {
	if s.Generated || s.Type.nameAt() < 0 {
		return NoFlaw, ""
	}
	for _, d := range s.Data {
		switch target := strings.ToLower(s.Type.Target(d)); {
		case dns.CountLabel(target) == 1 && target != z.Name:
			return NoDomain, target
		case s.Type != ALIAS && Within(target, z.Name):
			if flaw := z.flawOf(s, target); flaw != NoFlaw && !elsewhere(target) {
				return flaw, target
			}
		}
	}
	return NoFlaw, ""
}

func (z *Zone) flawOf(s *Set, target string) Flaw {
	relative := strings.TrimSuffix(target, z.Name)
	// A target without records is normally fine if a wildcard or the recursors answer for it. Be strict where a mistake is more
	// likely: for an NS target, and for a target that ends in the zone's name twice.
	strict := s.Type == NS || Within(relative, z.Name)
	m, sets := z.Find(target, s.Datacenter), z.At(target)
	if m.Outcome == Wildcard && !strict {
		sets = z.At(m.Name)
	}
	switch glue := s.Type == NS && m.Name == s.Name; {
	case m.Outcome == Renamed, m.Outcome == Delegated && !glue, len(sets) == 0 && z.Settings.FallThrough && !strict:
	case !s.Type.namesHost():
		if len(sets) == 0 && m.Outcome != Exact && dns.CountLabel(relative) > 1 && !strings.HasPrefix(relative, "_") {
			return LostDot
		}
	case slices.ContainsFunc(visible(sets, s.Datacenter), func(o *Set) bool { return o.Type == CNAME }):
		return HostIsCNAME
	case !slices.ContainsFunc(sets, func(o *Set) bool { return o.Type.IsAddress() || o.Type == ALIAS || o.Type == CNAME }):
		return NoAddress
	}
	return NoFlaw
}

// NamingCNAMEs returns the NS, MX and SRV sets that point to a host for which p writes a CNAME record.
func (z *Zone) NamingCNAMEs(p *Patch) (sets []*Set) {
	names := map[string]bool{}
	for _, s := range p.Sets {
		if s.Type == CNAME && len(s.Data) > 0 {
			names[s.Name] = true
		}
	}
	if len(names) == 0 {
		return nil
	}
	for s := range z.All() {
		if s.Type.namesHost() && slices.ContainsFunc(s.Data, func(d Data) bool { return names[strings.ToLower(s.Type.Target(d))] }) {
			sets = append(sets, s)
		}
	}
	return sets
}
