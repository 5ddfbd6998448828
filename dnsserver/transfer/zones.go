package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// This file transfers the user-defined DNS zones.

// ZoneAround returns the apex of the user-defined zone that contains name, or "" if there is no such zone or the zone is forwarded.
// It also returns "" if name belongs to the agent's domain, because the transfer of that domain includes its user-defined names.
func ZoneAround(zones *dnszone.List, name, domain string) string {
	z, _ := zones.Closest(name)
	if z.Forward != nil || (dnszone.Within(name, domain) && len(z.Name) <= len(domain)) {
		return ""
	}
	return z.Name
}

func (s *Server) zoneAround(name string) string {
	s.mu.Lock()
	domain := s.domain
	s.mu.Unlock()
	return ZoneAround(s.deps.Zones.Zones(s.ctx), name, domain)
}

// zoneIn returns the zone in l with the given apex, or nil.
func zoneIn(l *view.Local, apex string) *dnszone.Zone {
	d, _, _ := l.Document(context.Background(), "", view.ZoneSubject(apex)) // nil on error
	if d == nil {
		return nil
	}
	return d.Zone
}

// admitToZone checks whether the client may transfer the user-defined zone at apex, which contains the query name. The results are
// as for admit.
func (s *Server) admitToZone(apex, name string, signer *Signer, from netip.Addr) (*dnszone.Zone, int) {
	z := zoneIn(s.deps.Zones, apex)
	if z == nil { // the zone has just been deleted
		return nil, dns.RcodeNotAuth
	}
	s.mu.Lock()
	visible := s.rights
	s.mu.Unlock()
	refuse := func(rcode int, why string) (*dnszone.Zone, int) {
		s.refuse(from, fmt.Errorf("DNS zone %s: %s", dnszone.Display(apex), why))
		return nil, rcode
	}
	switch {
	case !z.Settings.Transfer.Allows(from) && !signer.mayTransfer(apex):
		return refuse(dns.RcodeRefused, "the secondary's address is not allowed, "+
			"and its query is not signed with a key that may transfer the zone: "+
			`use "consul dns zone update -allow-transfer=ADDRESS ZONE" or "consul dns key create -transfer -zone=ZONE NAME"`)
	case visible.err == nil && !visible.zone(apex):
		return refuse(dns.RcodeRefused, "the DNS token of this server may not read the zone: give it a dns_zone rule")
	case name != apex:
		return refuse(dns.RcodeNotAuth, "the query is for a name within the zone: ask for the whole zone")
	}
	return z, dns.RcodeSuccess
}

// mayTransfer reports whether the query is signed with a key that may transfer the user-defined zone at apex. The Signer may be
// nil.
func (s *Signer) mayTransfer(apex string) bool {
	return s != nil && s.stored != nil && s.stored.Transfer && s.stored.BelongsTo(apex)
}

// zone reports whether secondaries may see the user-defined zone at apex.
func (r *rights) zone(apex string) bool {
	return r.err == nil && (r.filter.Zone == nil || r.filter.Zone(apex))
}

// offer returns the content to transfer for the user-defined zone z. The results are as for find.
func (s *Server) offer(z *dnszone.Zone) (content, *rights, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &offer{zone: z, soa: z.SOA(), domain: s.domain, reused: s.histories[z.Name].reusedBy(z)}
	if o.soa == nil || z.Empty() || !s.rights.zone(z.Name) {
		return nil, nil, dns.RcodeServerFailure
	}
	return o, s.rights, dns.RcodeSuccess
}

// offer is one version of a user-defined zone, ready for transfer.
type offer struct {
	zone   *dnszone.Zone
	soa    *dns.SOA
	domain string
	reused uint32 // secondaries at or below this serial need a full transfer; see history.reused
}

func (o *offer) start() *dns.SOA { return o.soa }

func (o *offer) send(out *stream) (incremental bool, err error) {
	serial, asked := serialOf(out.query)
	// Reply with just the SOA record only if the serials are equal. RFC 1995 prescribes that reply for a secondary with a higher
	// serial too, but NSD would never recover from it. A secondary ignores the lower serial until its copy expires, and even then
	// NSD asks by IXFR. It therefore gets the full zone.
	if asked && serial == o.soa.Serial {
		return true, errors.Join(out.add(o.soa), out.flush())
	}
	if asked && dnszone.Later(serial, o.reused) {
		if old := o.zone.Since(serial); old != nil && old.SOA() != nil {
			return true, o.sendChanges(out, old)
		}
	}
	return false, o.sendAll(out)
}

// has reports whether the record set s belongs in the body of a transfer, between the SOA records. s may be nil.
func (o *offer) has(s *dnszone.Set) bool {
	return s != nil && s.Type != dnszone.SOA && s.Transferable(o.domain)
}

func (o *offer) sendAll(out *stream) error {
	if err := out.add(o.soa); err != nil {
		return err
	}
	for _, s := range o.zone.Sorted() {
		if !o.has(s) {
			continue
		}
		for _, rr := range s.RRs(s.Name) {
			if err := out.add(rr); err != nil {
				return err
			}
		}
	}
	return errors.Join(out.add(o.soa), out.flush())
}

// sendChanges sends the changes since an old version as one step (RFC 1995, section 5).
func (o *offer) sendChanges(out *stream, old *dnszone.Zone) error {
	var removed, added []dns.RR
	o.zone.Changes(old, func(was, now *dnszone.Set) {
		removed, added = append(removed, o.only(was, now)...), append(added, o.only(now, was)...)
	})
	for _, rr := range slices.Concat([]dns.RR{o.soa, old.SOA()}, removed, []dns.RR{o.soa}, added, []dns.RR{o.soa}) {
		if err := out.add(rr); err != nil {
			return err
		}
	}
	return out.flush()
}

// only returns the records that are in s but not in other, another version of the same record set. Either set may be nil.
func (o *offer) only(s, other *dnszone.Set) []dns.RR {
	if !o.has(s) {
		return nil
	}
	rest := *s
	if other != nil && other.TTL == s.TTL {
		both := make(map[string]bool, len(other.Data))
		for _, d := range other.Data {
			both[string(d)] = true
		}
		rest.Data = slices.DeleteFunc(slices.Clone(s.Data), func(d dnszone.Data) bool { return both[string(d)] })
	}
	return rest.RRs(s.Name)
}
