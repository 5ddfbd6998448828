package routing

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/internal/untrusted"
	"consul.internal/model/dnszone"
	"consul.internal/view"
)

const (
	publishEvery = time.Second
	// maxNamed is the maximum number of zones whose names are listed. A client agent must subscribe to each of them.
	maxNamed = 64
)

// Source provides the DNS zones that the agent's DNS token may read.
type Source interface {
	Zones(ctx context.Context) *dnszone.List
	Zone(ctx context.Context, apex, name string) (*dnszone.Zone, view.State, error)
}

// Publisher keeps the agent's Listing and its ResetFile up to date while the LinkRequest exists.
type Publisher struct {
	DataDir, Datacenter string
	Source              Source
	// Local returns the agent's domains, and the forwarded zones of its configuration.
	Local   func() (domains []string, forwarded *dnszone.List)
	Replies func() Replies
	Logger  *zap.Logger

	listed   map[string]listedZone // by name; nil until the first request
	resets   resets
	failures logx.Throttle
}

// listedZone is an entry of the last Listing, with the checksum of the zone's version. The checksum is 0 if it is unknown.
type listedZone struct {
	Zone
	sum uint64
}

// Run publishes until ctx is done. The agent's DNS server must be listening.
func (p *Publisher) Run(ctx context.Context) {
	for running := true; running; running = p.pause(ctx) {
		if _, err := os.Stat(LinkRequest(p.DataDir)); err != nil {
			continue
		}
		err := cmp.Or(p.resets.ask(p.DataDir, p.Replies(), time.Now()), p.publish(ctx))
		if err != nil && p.failures.Allow(time.Minute) {
			p.Logger.Warn("could not list the DNS zones for the machine's resolver, so the resolver will miss changes; "+
				"check data_dir", zap.Error(err))
		}
	}
}

// pause waits for the next round, and notes whether the agent was frozen meanwhile. It reports false when ctx is done.
func (p *Publisher) pause(ctx context.Context) bool {
	began := time.Now()
	running := sleep.For(ctx, sleep.Aligned(publishEvery))
	if time.Since(began) > frozenAfter {
		p.resets.answering = false
	}
	return running
}

func (p *Publisher) publish(ctx context.Context) error {
	path := ListingFile(p.DataDir)
	if p.listed == nil {
		p.listed = map[string]listedZone{}
		saved, _ := ReadListing(path) // a missing or damaged file is replaced
		for _, z := range saved.Zones {
			p.listed[z.Name] = listedZone{Zone: z}
		}
	}
	stored := p.Source.Zones(ctx)
	if stored.Unknown() || ctx.Err() != nil { // a shorter list would send private names to the machine's other servers
		return nil
	}
	text, err := json.Marshal(p.listing(ctx, stored))
	if former, _ := untrusted.ReadFile(path, maxListing); err != nil || bytes.Equal(former, text) {
		return err
	}
	return durable.WriteFile(path, text)
}

func (p *Publisher) listing(ctx context.Context, stored *dnszone.List) (l Listing) {
	domains, inFile := p.Local()
	for _, domain := range domains {
		if name := strings.ToLower(strings.Trim(domain, ".")); name != "" {
			l.Domains = append(l.Domains, name)
		}
	}
	all := map[string]dnszone.ListEntry{}
	for _, list := range []*dnszone.List{stored, inFile} { // the file wins
		if list != nil {
			for _, z := range slices.Concat(list.Zones, list.Forwarded) {
				all[z.Name] = z
			}
		}
	}
	// Zones that fall through come first, because they cannot be routed without their names.
	order := slices.SortedFunc(maps.Values(all), func(a, b dnszone.ListEntry) int {
		switch {
		case a.FallThrough == b.FallThrough:
			return strings.Compare(a.Name, b.Name)
		case a.FallThrough:
			return -1
		}
		return 1
	})
	// All zones share one deadline, so that zones that cannot be loaded do not delay the list.
	ctx, cancel := context.WithTimeout(ctx, publishEvery)
	defer cancel()
	listed, named := map[string]listedZone{}, 0
	for _, z := range order {
		entry := listedZone{Zone: Zone{Name: dnszone.Display(z.Name)}}
		switch {
		case z.Forward != nil && slices.Contains(z.Forward.In(p.Datacenter), dnszone.Recursors):
			continue
		case z.Forward == nil && !z.Large && named < maxNamed:
			named++
			entry = p.withNames(ctx, z.Name)
		}
		entry.FallThrough = z.FallThrough
		listed[entry.Name], l.Zones = entry, append(l.Zones, entry.Zone)
	}
	p.listed = listed
	return l
}

// withNames returns the entry of a zone with its names. If the zone cannot be loaded, the previously listed names are kept.
func (p *Publisher) withNames(ctx context.Context, apex string) listedZone {
	entry := p.listed[dnszone.Display(apex)]
	entry.Name = dnszone.Display(apex)
	z, _, _ := p.Source.Zone(ctx, apex, apex) // a zone may come with an error, and is then the last known copy
	if z == nil || z.Sum() == entry.sum {
		return entry
	}
	var names []string
	for set := range z.All() {
		describesZone := set.Name == apex && (set.Type == dnszone.SOA || set.Type == dnszone.NS)
		if !describesZone && (set.Datacenter == "" || set.Datacenter == p.Datacenter) {
			names = append(names, dnszone.Display(strings.TrimPrefix(set.Name, "*.")))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	entry.Names, entry.Complete, entry.sum = names[:min(len(names), MaxRoutes)], len(names) <= MaxRoutes, z.Sum()
	return entry
}
