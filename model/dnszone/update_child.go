package dnszone

import (
	"slices"
	"strings"
	"sync"

	"github.com/miekg/dns"
)

// checkChildren refuses updates to names that belong to a child zone, because they would have no effect. It allows the child's
// delegation and glue records, and the deletion of records that z still has within the child.
func (z *Zone) checkChildren(zones *List, records []*record) error {
	servers := sync.OnceValue(func() map[string]bool { return z.nameServers(records) })
	for _, r := range records {
		child := zones.childOf(z.Name, r.Name)
		deletes := func(s *Set) bool { return s.Datacenter == "" && (r.Type == s.Type || r.Type == AnyType) }
		switch {
		case child == "":
		case r.Name == child && (r.Type == NS || uint16(r.Type) == dns.TypeDS):
		case r.class != dns.ClassINET && slices.ContainsFunc(z.At(r.Name), deletes):
		case r.Type.IsAddress() && servers()[r.Name]:
		default:
			owner, _ := zones.Closest(r.Name)
			return r.fail(dns.RcodeNotZone, "the name belongs to DNS zone %s: update that zone, with a key of its own", Display(owner.Name))
		}
	}
	return nil
}

// childOf returns the outermost zone below apex that contains name, or "" if there is none. l may be nil.
func (l *List) childOf(apex, name string) (child string) {
	for above := range Upwards(name) {
		if listed, _ := l.Closest(above); listed.Name == above && len(above) > len(apex) {
			child = above
		}
	}
	return child
}

// nameServers returns the names in the NS records of the zone, and in those that an update adds.
func (z *Zone) nameServers(records []*record) map[string]bool {
	names := map[string]bool{}
	note := func(s *Set) {
		for i := 0; s.Type == NS && i < len(s.Data); i++ {
			names[strings.ToLower(NS.Target(s.Data[i]))] = true
		}
	}
	for s := range z.All() {
		note(s)
	}
	for _, r := range records {
		if r.class == dns.ClassINET {
			note(&r.Set)
		}
	}
	return names
}
