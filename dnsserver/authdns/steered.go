package authdns

import (
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// Draw holds the candidate address records and their weights for a name with a traffic policy. The fast path uses it to make the
// same weighted pick as the slow path.
type Draw struct {
	Pick    steer.WeightedPick
	Records []dns.RR // indexed by steer.Record; nil for an instance with a host name
	Sources []string // metric label (steer.Choice.Source) of each locality level that Pick can return
}

// steered answers a query for a name with a traffic policy. Address queries get a weighted pick of the instances. SRV queries get
// the traffic shares as record weights.
func (q *query) steered(c *steer.Choice) Reply {
	var all []*catalog.Instance
	for _, t := range c.Used {
		all = append(all, t.Instances...)
	}
	ttl := q.ttl(all)
	q.limit, q.name = limitOf(all), q.name.among(all)
	q.byLocality = c.Policy.Traffic.Prefer != "" && !q.z.networks.Empty()
	fam, addresses := familyOf(q.qtype)
	switch {
	case q.name.Port != 0 && !isSVCB(q.qtype):
		return q.nodata()
	case q.qtype == dns.TypeSRV:
		return q.sharesAsSRV(c, ttl)
	case addresses:
		return q.drawAddresses(c, fam, ttl)
	case isSVCB(q.qtype):
		return q.drawInstances(c, ttl)
	}
	return q.answerFromAll(c.Used)
}

// sharesAsSRV answers with an SRV record for each instance that receives traffic, weighted by its traffic share.
func (q *query) sharesAsSRV(c *steer.Choice, ttl uint32) Reply {
	type place struct {
		target string
		port   int
	}
	var shares []steer.Share
	at := map[place]int{}
	for _, s := range c.Shares(true) {
		there := q.in(s.Target.Datacenter)
		p := place{there.target(s.Instance, there.endpoint(s.Instance, anyFamily)), there.port(s.Instance)}
		if n, ok := at[p]; ok {
			shares[n].Share += s.Share
		} else if p.target != "" {
			at[p] = len(shares)
			shares = append(shares, s)
		}
	}
	entries := make([]srvEntry, len(shares))
	for n, weight := range steer.Weights(shares) {
		entries[n] = srvEntry{shares[n].Instance, shares[n].Target.Datacenter, weight}
	}
	if !q.byDistance() {
		// The entries are sorted by locality level. Shuffle them, so that truncation does not always drop the farther levels.
		q.z.shuffle(len(entries), func(a, b int) { entries[a], entries[b] = entries[b], entries[a] })
	}
	q.limit, q.whole = 0, true
	return q.srvOf(entries, ttl)
}

// drawAddresses answers with a weighted pick of addresses from one locality level. If the first instance picked has a host name, it
// answers with a CNAME instead.
func (q *query) drawAddresses(whole *steer.Choice, fam family, ttl uint32) Reply {
	endpointOf := func(t *steer.Target, i *catalog.Instance) endpoint { return q.in(t.Datacenter).endpoint(i, fam) }
	c := whole.Only(func(t *steer.Target, i *catalog.Instance) bool {
		e := endpointOf(t, i)
		return e.addr.IsValid() || e.host != ""
	})
	if len(c.Used) == 0 {
		return q.nodata()
	}
	d, hosts := new(Draw), map[steer.Record]string{}
	numbers := map[netip.Addr]steer.Record{}
	d.Pick = c.WeightedPick(q.mode(&c), q.mostAddresses(), func(t *steer.Target, i *catalog.Instance) steer.Record {
		e := endpointOf(t, i)
		r, known := numbers[e.addr]
		switch {
		case !e.addr.IsValid():
			r = steer.Record(len(d.Records)) | steer.Alone
			d.Records, hosts[r] = append(d.Records, nil), e.host
		case !known:
			r = steer.Record(len(d.Records))
			d.Records, numbers[e.addr] = append(d.Records, addrRR(q.name.Owner, e.addr, ttl)), r
		}
		return r
	})
	for _, l := range c.Levels {
		if l.Share > 0 {
			d.Sources = append(d.Sources, c.Source(&l))
		}
	}
	picked, level := q.pick(d.Pick)
	q.draw, q.source, q.choice = d, d.Sources[level], c
	q.choice.Targets = whole.Targets
	if host := hosts[picked[0]]; host != "" {
		if len(d.Records) > 1 {
			ttl = 0 // a cached CNAME would hide the name's other records
		}
		return q.cnameTo(host, ttl)
	}
	var r Reply
	for _, n := range picked {
		r.Answer = append(r.Answer, d.Records[n])
	}
	return r
}

// drawInstances answers an SVCB or HTTPS query with a weighted pick of instances. Clients use the records' address hints instead of
// A and AAAA queries, so the traffic policy must apply here too.
func (q *query) drawInstances(c *steer.Choice, ttl uint32) Reply {
	var insts []*catalog.Instance
	var datacenters []string
	picked, _ := q.pick(c.WeightedPick(q.mode(c), q.limit, func(t *steer.Target, i *catalog.Instance) steer.Record {
		insts, datacenters = append(insts, i), append(datacenters, t.Datacenter)
		return steer.Record(len(insts) - 1)
	}))
	drawn := make([]*catalog.Instance, len(picked))
	for n, r := range picked {
		drawn[n] = insts[r]
	}
	q.name.Datacenter = catalog.Fold(datacenters[picked[0]])
	r := q.endpoints(drawn, ttl)
	q.scoped = q.scoped || slices.ContainsFunc(insts, q.hasSVCB) // the pick varies, so the fast path must not reuse the reply
	return r
}

// hasSVCB reports whether instance i yields a record for an SVCB query: either an SVCB record or a CNAME.
func (q *query) hasSVCB(i *catalog.Instance) bool {
	_, ok := q.svcbRecord(i, "", 0)
	return ok || q.endpoint(i, anyFamily).host != ""
}

func (q *query) mode(c *steer.Choice) steer.Mode {
	switch p := c.Policy.Traffic; {
	case p.Sticky:
		return steer.ByClient
	case q.byDistance() && !p.Weighted:
		return steer.InOrder
	}
	return steer.AtRandom
}

// mostAddresses returns the lower of a_record_limit and the service's dns-answer-limit, or 0 if neither is set.
func (q *query) mostAddresses() int {
	if most := q.z.opt.ARecordLimit; most > 0 && (q.limit == 0 || most < q.limit) {
		return most
	}
	return q.limit
}

func (q *query) pick(l steer.WeightedPick) (records []steer.Record, level int) {
	var seed uint64
	switch {
	case l.Mode() == steer.ByClient:
		seed, q.sticky = q.z.ClientKey(q.client), true
	case q.z.opt.Random != nil:
		seed = q.z.opt.Random()
	default:
		seed = rand.Uint64()
	}
	return new(steer.Picker).Pick(l, seed, maxAnswers+1) // allow one extra record so that Fit reports truncation
}
