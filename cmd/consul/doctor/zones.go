package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
)

// maxRejected is the maximum number of problem records that are listed for one DNS zone.
const maxRejected = 20

// zones reports the problems of each DNS zone, including records that would make a secondary name server reject a zone transfer.
func (p *checker) zones(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	q := (&api.QueryOptions{AllowStale: true}).WithContext(ctx)
	var all []dnszone.Description
	if _, err := p.client.Raw().Query("/v1/dns/zones", &all, q); err != nil {
		p.unchecked("zones", "the DNS zones", err)
		return
	}
	for _, z := range all {
		p.show(z.Conditions(time.Now()))
		if z.Type() != dnszone.Writable {
			continue
		}
		var listing dnszone.Listing
		_, err := p.client.Raw().Query("/v1/dns/zones/"+z.Name+"/records", &listing, q)
		if err == nil {
			err = p.zoneRecords(z, listing.Records)
		}
		if err != nil {
			p.found.Add(condition.Unchecked.Under("zones"), "could not check the records of DNS zone %s: %v", z.Name, err)
		}
	}
	p.signedDelegations(ctx, all)
}

func (p *checker) zoneRecords(z dnszone.Description, records []dnszone.Record) error {
	apex, err := dnszone.ParseName(z.Name)
	if err != nil {
		return err
	}
	sets := make([]*dnszone.Set, len(records))
	for i := range records {
		if sets[i], err = records[i].Set(); err != nil {
			return err
		}
	}
	p.rejectedRecords(z.Name, apex, sets)
	if len(z.Transfer.Allow)+len(z.Transfer.Notify) == 0 {
		return nil
	}
	excesses := dnszone.Excesses(slices.Values(sets), "")
	for _, e := range excesses[:min(len(excesses), maxRejected)] {
		p.found.Add(condition.RecordSetLarge, "in DNS zone %s, %s", z.Name, e)
	}
	return nil
}

// rejectedRecords reports stored records that make BIND or Knot reject a zone transfer. Release 0.3.0 accepted such records, but
// they can no longer be written.
func (p *checker) rejectedRecords(zone, apex string, sets []*dnszone.Set) {
	n := 0
	for err := range dnszone.Rejected(apex, sets) {
		if n++; n <= maxRejected {
			p.found.Add(condition.RecordRejected, "DNS zone %s has a record that makes BIND or Knot reject every transfer: %v", zone, err)
		}
	}
	if n > maxRejected {
		p.found.Add(condition.MoreFindings.As(condition.Degraded), "DNS zone %s has %d more such records", zone, n-maxRejected)
	}
}
