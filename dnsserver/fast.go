package dnsserver

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/internal/boottime"
	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/view"
)

// The fast path answers three kinds of queries from pre-encoded bytes: repeats of earlier queries, queries for names known not to
// exist, and queries with a cached upstream answer (see fast_cached.go). The slow path handles everything else and is the reference
// for what an answer contains. Slow-path answers are packed for reuse. Small answers are packed without the slow path when their
// data changes, and at the first UDP query for a plain name (see fast_inline.go).

// fast holds the fast-path state that survives a reload. Server.fast is nil if the source does
// not report changes.
type fast struct {
	source     view.Cacheable
	versions   *fastpath.Versions
	routing    routingChanges
	defaults   []byte    // catalog.AllServices, for lookups without an allocation
	responders sync.Pool // pool of *responder for unbatched queries

	// datacenters maps Dependency.Source to a datacenter name. Index 0 is the local datacenter,
	// whose name is "". The slice is copied on write.
	datacenters atomic.Pointer[[]string]
	mu          sync.Mutex // serializes additions to datacenters

	// packing flags the answers currently being packed, indexed by a hash of the query, so that two
	// goroutines rarely pack the same answer.
	packing [256]atomic.Bool
	seed    maphash.Seed
	// packAfter is the earliest time, in Unix nanoseconds, at which the next large answer may be
	// packed (see packPause).
	packAfter atomic.Int64
	// replies pools the *fastpath.Reply values, a few KiB each, used to verify packed answers.
	replies sync.Pool
	// noWait is the context for lookups made while packing. It makes a lookup fail instead of waiting for a server.
	noWait context.Context
	// noLock replaces noWait in a UDP reader. It also makes a lookup fail instead of waiting for a lock.
	noLock context.Context
	// clock is the monotonic clock by which packed answers expire. Expiry times are relative to start.
	clock boottime.Clock
	start time.Time
	// listing caches the slow path's most recent list of datacenters. It may be nil.
	listing atomic.Pointer[datacenterCache]
	// guesses rate-limits the packing of answers for names that have no exact match in a user's DNS zone.
	guesses *rate.Limiter
}

// fastState holds the fast-path state that is rebuilt for each configuration.
type fastState struct {
	table     *fastpath.Table
	negative  *fastpath.Negative
	unspelled *fastpath.Negative // like negative, but only for names without a datacenter
	zone      *authdns.Zone      // like live.zone, but without the limits that apply to each reply
}

// find returns the table entry for key, or nil. The entry may be outdated.
func (p *fastState) find(key []byte) *fastpath.Entry {
	probe := [1]fastpath.Probe{{Key: key}}
	p.table.Find(probe[:])
	return probe[0].Entry
}

// away returns the client's place if the client has a different home datacenter or gets WAN addresses, and nil otherwise.
func (p *fastState) away(q *fastpath.Query, from client) *clientnet.Place {
	if networks := p.zone.Networks(); networks.AnyAway() {
		if place := networks.Find(fastClientOf(q, from)); place.Away() {
			return place
		}
	}
	return nil
}

// forLocality returns the table entry for the client's place. e is the entry stored under the query's key, and may be nil.
//
// Most answers are the same for all clients, so e is returned as is.
// If e is a fastpath.Signpost, or fastState.away returns a place for the client, forLocality looks up the place's own entry.
// An outdated signpost is harmless, because callers validate the returned entry.
// localityBits is the client subnet scope, if the query has a subnet and the answer may depend on the place.
func (p *fastState) forLocality(e *fastpath.Entry, q *fastpath.Query, from client) (_ *fastpath.Entry, localityBits int) {
	networks := p.zone.Networks()
	signpost := e != nil && len(e.Answer()) > 0 && e.Answer().Has(fastpath.ByLocality)
	if !signpost && !networks.AnyAway() {
		return e, 0
	}
	addr := fastClientOf(q, from)
	if place := networks.Find(addr); signpost || place.Away() {
		e = p.find(q.LocalKey(place.Number))
	}
	if q.SubnetBits() > 0 {
		localityBits = networks.Scope(addr)
	}
	return e, localityBits
}

// entry returns the table entry for query q and the client's locality, or nil. The entry may be outdated.
func (p *fastState) entry(q *fastpath.Query, from client) (_ *fastpath.Entry, localityBits int) {
	return p.forLocality(p.find(q.Key[:q.KeyLen]), q, from)
}

// maxDatacenters is how many datacenters the fast path supports. Queries for any further
// datacenters take the slow path.
const maxDatacenters = 4096

func newFast(src authdns.Source, clock boottime.Clock) *fast {
	cacheable, ok := src.(view.Cacheable)
	if !ok {
		return nil
	}
	f := &fast{source: cacheable, versions: fastpath.NewVersions(), noWait: view.NoWait(), clock: clock, start: clock.Now()}
	f.seed, f.noLock = maphash.MakeSeed(), view.NoLock()
	f.defaults = []byte(catalog.AllServices)
	f.guesses = rate.NewLimiter(guessesPerSecond, 10*guessesPerSecond)
	f.replies.New = func() any { return &fastpath.Reply{} }
	f.datacenters.Store(&[]string{""})
	f.routing.listChanged = make(chan struct{}, 1)
	cacheable.OnChange(func(dc string, s view.Subject) {
		if dc == "" {
			f.routing.changed(s)
		}
		f.versions.Changed(catalog.Fold(dc), uint8(s.Kind), s.Name)
	})
	return f
}

// datacenterID returns the index of dc in f.datacenters, adding it if necessary. It reports
// false if the list is full.
func (f *fast) datacenterID(dc string) (uint16, bool) {
	if i := slices.Index(*f.datacenters.Load(), dc); i >= 0 { // a UDP reader must not wait for the lock
		return uint16(i), true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	list := *f.datacenters.Load()
	if i := slices.Index(list, dc); i >= 0 {
		return uint16(i), true
	}
	if len(list) == maxDatacenters {
		return 0, false
	}
	next := append(list[:len(list):len(list)], dc)
	f.datacenters.Store(&next)
	return uint16(len(list)), true
}

// newPacked builds the fast-path state for cfg. It returns nil if the fast path cannot be used.
func (s *Server) newPacked(cfg *Config, opt authdns.Options) *fastState {
	if s.fast == nil || cfg.DisableCompression {
		return nil
	}
	fold := func(d string) string { return catalog.Fold(dns.Fqdn(strings.TrimPrefix(d, "."))) }
	dc := catalog.Fold(cfg.Datacenter)
	z := fastpath.Zone{
		Domains:  []string{fold(cfg.Domain)},
		Services: []string{"service", "service." + dc, "service." + dc + ".dc"},
		Nodes:    []string{"node", "node." + dc, "node." + dc + ".dc"},
		TTL:      cfg.SOA.MinTTL, Refresh: cfg.SOA.Refresh, Retry: cfg.SOA.Retry, Expire: cfg.SOA.Expire, Minimum: cfg.SOA.MinTTL,
	}
	if cfg.AltDomain != "" {
		z.Domains = append(z.Domains, fold(cfg.AltDomain))
	}
	negative, err := fastpath.NewNegative(z)
	if err != nil {
		return nil // the fast path cannot encode this domain
	}
	z.Services, z.Nodes = z.Services[:1], z.Nodes[:1]
	unspelled, _ := fastpath.NewNegative(z)   // it has encoded these names above
	opt.ARecordLimit, opt.Unbounded = 0, true // pack all records; each reply picks its own random subset
	return &fastState{
		table:     fastpath.New(fastpath.Config{Bytes: cmp.Or(s.deps.PackedBytes, fastpath.DefaultConfig().Bytes)}),
		negative:  negative,
		unspelled: unspelled,
		zone:      authdns.New(opt, s.deps.Source, func(int, func(i, j int)) {}),
	}
}
