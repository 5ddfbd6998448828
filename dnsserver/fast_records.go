package dnsserver

import (
	"context"
	"slices"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

// Zones implements authdns.Source.
func (r *recorder) Zones(ctx context.Context) *dnszone.List {
	r.dependOn(&r.seen, view.ZonesSubject())
	return r.Source.Zones(ctx)
}

// Zone implements authdns.Source. A change of one record thus leaves the answers for the zone's other names valid.
func (r *recorder) Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error) {
	r.dependOn(&r.seen, view.RecordSubject(name))
	r.dependOn(&r.serials, view.SerialSubject(apex))
	lookups, found := r.lookups, r.found // these describe the catalog
	defer func() { r.lookups, r.found = lookups, found }()
	z, st, err := record(r, "", view.ZoneSubject(apex), func() (*dnszone.Zone, view.State, error) {
		return r.Source.Zone(ctx, apex, name)
	})
	if z != nil && z.Settings.Type() == dnszone.Secondary && !st.Stale { // no event announces the expiry
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lasts = min(r.lasts, clockCheck, max(time.Until(time.Unix(int64(z.Copy.Expires), 0)), 0))
	}
	return z, st, err
}

// dependOn adds the present version of a subject of the local datacenter to a list.
func (r *recorder) dependOn(list *[]pendingDependency, s view.Subject) {
	var d pendingDependency
	d.Slot, d.Version = r.f.versions.Of("", uint8(s.Kind), s.Name)
	v := r.f.source.Validity("")
	d.Stamp = v.Stamp(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(*list, d) {
		*list = append(*list, d)
	}
}

// guessesPerSecond is how many answers a second are packed for names that a zone does not list, such as those of a wildcard.
// A flood of random names then takes many minutes to fill the table.
const guessesPerSecond = 200

// packable reports whether an answer from a user's zone may enter the table.
func (p *packer) packable(own *authdns.Own) bool {
	if own.Continue != "" || own.Referral {
		return false
	}
	return own.Match.Outcome == dnszone.Exact && len(own.Match.Sets) > 0 || p.s.fast.guesses.Allow()
}

// encodeOwn packs an answer that has only the records of users' zones.
func (p *packer) encodeOwn(a *authdns.Reply) (answer fastpath.Answer, ok bool) {
	shuffled := 0
	for _, rr := range a.Answer {
		if dnszone.Type(rr.Header().Rrtype).IsAddress() {
			shuffled++
		}
	}
	var err error
	switch {
	case dnszone.Type(p.q.Type).IsAddress() && p.uniform(a):
		var all fastpath.Addresses
		if all, err = p.addressesOf(a.Answer); err == nil {
			all.Most = 0
			answer, err = all.Pack()
		}
	case shuffled > 1:
		return nil, false
	default:
		answer, err = p.fixed(a, len(a.Ns) > 0 && p.live.zone.Parse(a.Ns[0].Header().Name).Kind == authdns.Apex)
	}
	if err != nil || !p.matches(answer, a, keepOrder) {
		return nil, false
	}
	answer.Mark(fastpath.Uncounted)
	return answer, true
}
