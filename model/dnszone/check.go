package dnszone

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// SetError says why a set is refused. It matches fault.Invalid.
type SetError struct {
	Key    Key
	Reason string
}

func (e *SetError) Error() string { return e.Key.String() + ": " + e.Reason }

func (e *SetError) Unwrap() error { return fault.Invalid }

// Refuse returns a *SetError for s, with a formatted reason.
func Refuse(s *Set, format string, args ...any) error {
	return &SetError{s.Key(), fmt.Sprintf(format, args...)}
}

// checkName checks the changed sets of a name.
func (e *Editor) checkName(name string) error {
	sets, old := e.changed[name], e.base.At(name)
	for _, s := range slices.Backward(sets) { // go backward, so that a conflict is reported for the set written last
		if s.Same(find(old, s.Key())) {
			continue
		}
		if len(sets) > MaxNameSets {
			return Refuse(s, "the limit on types and datacenters of one name is %d", MaxNameSets)
		}
		if err := s.check(e.name); err != nil {
			return err
		}
		for _, o := range sets {
			switch {
			case o.Datacenter != s.Datacenter || !s.Type.Excludes(o.Type):
			case name == e.name && (s.Type == CNAME || o.Type == CNAME):
				return Refuse(e.Get(Key{name, CNAME, s.Datacenter}),
					"the apex of a zone cannot have a CNAME record: use ALIAS for a name of the catalog, or else A and AAAA records")
			case s.Type == CNAME || o.Type == CNAME:
				return Refuse(s, "the name has a record of type %s, and a CNAME cannot stand beside other data: delete one of them", o.Type)
			default:
				return Refuse(s, "the name has a record of type %s, and an ALIAS gives it A, AAAA and SRV records: delete one of them", o.Type)
			}
		}
	}
	return nil
}

// check validates s as a record set of the zone with the given apex.
func (s *Set) check(apex string) error {
	switch name, err := ParseName(s.Name); {
	case err != nil || name != s.Name:
		return Refuse(s, "the name is not valid")
	case !Within(s.Name, apex):
		return Refuse(s, "the name is outside the DNS zone %s", Display(apex))
	case s.Type.IsMeta():
		return Refuse(s, "a zone cannot have records of this type")
	case s.Type.IsSignature():
		return Refuse(s, "zones are not signed here: let a secondary sign the zone")
	case s.Type.Single() && len(s.Data) > 1:
		return Refuse(s, "a name can have only one record of this type: set it instead of adding one")
	case s.Type == SOA && s.Name != apex:
		return Refuse(s, "only the apex of a zone has an SOA record")
	case uint16(s.Type) == dns.TypeDS && s.Name == apex:
		return Refuse(s, "a DS record belongs into the parent zone")
	case s.Datacenter != "" && s.Name == apex && (s.Type == SOA || s.Type == CNAME):
		return Refuse(s, "the apex of a zone cannot have such a record for one datacenter")
	case s.Datacenter != "" && !validDatacenter(s.Datacenter):
		return Refuse(s, "that is not the name of a datacenter")
	case IsWildcard(s.Name) && (s.Type == NS || s.Type == DNAME):
		return Refuse(s, "a wildcard cannot have records of this type (RFC 4592, section 4)")
	case s.TTL > MaxTTL:
		return Refuse(s, "the TTL can be %d seconds at most", MaxTTL)
	case s.Size() > MaxSetBytes:
		return Refuse(s, "the limit on the records of one name and type is %d bytes, and these have %d", MaxSetBytes, s.Size())
	case slices.ContainsFunc(s.Data, func(d Data) bool { return !s.Type.wellFormed(d) }):
		return Refuse(s, "the data is malformed")
	}
	return nil
}

func validDatacenter(name string) bool {
	return len(name) <= 63 && catalog.Fold(name) == name && catalog.ValidDNSLabel(strings.ReplaceAll(name, "_", "x"))
}

// wellFormed reports whether d is complete, and survives a round trip through the DNS library unchanged.
func (t Type) wellFormed(d Data) bool {
	if t == ALIAS {
		t = CNAME
	}
	rr := t.rr(".", 0, d)
	_, known := dns.TypeToRR[uint16(t)]
	_, raw := rr.(*dns.RFC3597)
	again, err := DataOf(rr)
	if err != nil || !bytes.Equal(again, d) {
		return false
	}
	if known && (raw || len(d) == 0) {
		return false
	}
	return len(d) > t.nameAt()
}

// MaxChain is the maximum number of CNAME records that are chased for one answer.
const MaxChain = 16

// checkLoops refuses a changed CNAME that leads back to its own name. It misses loops through wildcards or other zones; MaxChain
// ends such loops at query time.
func (z *Zone) checkLoops(changed []*Set) error {
	for _, first := range changed {
		if first.Type != CNAME || len(first.Data) == 0 {
			continue
		}
		for s, steps := first, 0; s != nil && steps < 4*MaxChain; steps++ {
			if s.Target() == first.Name {
				return Refuse(first, "the record closes a loop: %s leads back to it", Display(s.Name))
			}
			m, _ := z.Exactly(s.Target(), first.Datacenter)
			s = m.Get(CNAME)
		}
	}
	return nil
}
