package transfer

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// freeNames holds the inputs from which the records of the free names were last built. Free names are user-defined names below the
// agent's domain.
type freeNames struct {
	zone        *dnszone.Zone
	datacenters []string // folded and sorted
	warned      bool     // the warning about records omitted from transfers has been logged
}

// refreshFree rebuilds the records of changed user-defined names below the agent's domain, and appends the differences to changes.
func (f *updater) refreshFree(changes []change) []change {
	domain, old := f.builder.names.domain, f.free
	now := freeNames{zone: zoneIn(f.builder.seen, domain), warned: old.warned}
	if now.zone == nil && old.zone == nil {
		return changes
	}
	for _, dc := range f.s.deps.Datacenters() {
		now.datacenters = append(now.datacenters, catalog.Fold(dc))
	}
	slices.Sort(now.datacenters)
	build := func(was, is *dnszone.Set) {
		name := cmp.Or(was, is).Name
		changes = f.replace(changes, kindFree, name, f.builder.free(&now, name))
	}
	now.zone.Changes(old.zone, build)
	if old.zone != nil && !slices.Equal(now.datacenters, old.datacenters) {
		now.zone.Changes(nil, build)
	}
	if n, first := dnszone.Withheld(changedSets(old.zone, now.zone), domain); n > 0 && !now.warned {
		now.warned = true
		f.s.warnOfWithheld(domain, n, first)
	}
	f.free = now
	return changes
}

// free returns the user-defined records for a name below the agent's domain. It returns nil if the name is reserved for the
// catalog, which takes precedence.
func (m *builder) free(names *freeNames, name string) *recordSet {
	labels := dns.SplitDomainName(strings.TrimSuffix(name, m.names.domain))
	if dnszone.Reserved(labels) || slices.Contains(names.datacenters, labels[len(labels)-1]) {
		return nil
	}
	if kind := m.zone.Parse(name).Kind; kind != authdns.Nothing && kind != authdns.Empty {
		return nil
	}
	b := &recordSet{}
	for _, s := range names.zone.At(name) {
		if !s.Transferable(m.names.domain) {
			continue
		}
		for _, rr := range s.RRs(name) {
			if packed, ok := pack(rr); ok {
				b.records = append(b.records, packed)
			}
		}
	}
	return b.finish()
}
