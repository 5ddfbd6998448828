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

func (r *recorder) Zones(ctx context.Context) *dnszone.List {
	r.dependOn(&r.seen, view.ZonesSubject())
	return r.Source.Zones(ctx)
}

// Zone looks up a user's DNS zone and records a dependency on the queried name. Changing one record therefore does not invalidate
// the packed answers for the zone's other names.
func (r *recorder) Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error) {
	r.dependOn(&r.seen, view.RecordSubject(name))
	r.dependOn(&r.serials, view.SerialSubject(apex))
	lookups, found := r.lookups, r.found // restored below, because they count only catalog lookups
	defer func() { r.lookups, r.found = lookups, found }()
	z, st, err := record(r, "", view.ZoneSubject(apex), func() (*dnszone.Zone, view.State, error) {
		return r.Source.Zone(ctx, apex, name)
	})
	if z != nil && z.Settings.Type() == dnszone.Secondary && !st.Stale {
		// A secondary zone expires without an event, so limit the answer's lifetime.
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lasts = min(r.lasts, clockCheck, max(time.Until(time.Unix(int64(z.Copy.Expires), 0)), 0))
	}
	return z, st, err
}

// dependOn adds to list a dependency on the current version of s in the local datacenter.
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

// guessesPerSecond limits how many answers are packed per second for names without an exact match in a user's DNS zone, such as
// wildcard matches. At this rate, a flood of random names takes many minutes to fill the table.
const guessesPerSecond = 200

// packable reports whether an answer from a user's DNS zone may be stored in the fast-path table.
func (p *packer) packable(own *authdns.Own) bool {
	if own.Continue != "" || own.Referral {
		return false
	}
	return (own.Match.Outcome == dnszone.Exact && len(own.Match.Sets) > 0) || p.s.fast.guesses.Allow()
}

// encodeOwn packs an answer whose records all come from user-defined DNS zones.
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
