package recurse

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/net/publicsuffix"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Shares sets quotas on the number of queries that wait for upstreams at the same time.
type Shares struct {
	Total     int `hcl:"recursor_max_queries" doc:"queries that may wait for recursors and forwarded zones at a time; at most a quarter of the open files"`
	PerClient int `hcl:"recursor_max_queries_per_client" doc:"how many of recursor_max_queries one client address may have"`
	PerZone   int `hcl:"recursor_max_queries_per_zone" doc:"how many of recursor_max_queries one forwarded zone may have"`
	PerDomain int `hcl:"recursor_max_queries_per_domain" doc:"how many of recursor_max_queries one registered domain may have"`
}

// shareKind is the scope of a query quota. The kinds are ordered from narrow to wide.
type shareKind uint8

const (
	domainShare shareKind = iota
	zoneShare
	clientShare
	totalShare
	shareKinds
)

// key returns the configuration key of the kind's limit.
func (k shareKind) key() string {
	return "dns_config.recursor_max_queries" + [...]string{"_per_domain", "_per_zone", "_per_client", ""}[k]
}

// share identifies a quota of concurrent queries: for one domain, zone or client, or for all queries. The zero value means no
// quota.
type share struct {
	kind         shareKind
	zone, domain string
	client       netip.Addr
}

func (s *Shares) byKind() [shareKinds]int {
	return [...]int{s.PerDomain, s.PerZone, s.PerClient, s.Total}
}

// mostQueries is the maximum for each field of Shares. Each query needs one of the machine's 28,000 ephemeral ports.
const mostQueries = 20_000

func (s *Shares) validate() error {
	var errs []error
	for kind, n := range s.byKind() {
		if key := shareKind(kind).key(); n < 1 || n > mostQueries {
			errs = append(errs, fault.InKey(key, "%s cannot be %d: use a number from 1 to %d", key, n, mostQueries))
		}
	}
	return errors.Join(errs...)
}

// fileParts caps the lookups at the process's open file limit divided by fileParts.
const fileParts = 4

// within returns the effective limits, indexed by shareKind. If the open file limit allows fewer queries than s.Total, all limits shrink in
// proportion.
func (s *Shares) within(total int) [shareKinds]int {
	limits := s.byKind()
	for kind, n := range limits {
		limits[kind] = max(1, n*total/s.Total)
	}
	return limits
}

// admit acquires a slot for q in each of its quotas. If a quota stays full, admit counts and logs the refusal and returns nil.
func (r *Recursor) admit(ctx context.Context, set *settings, q *Query) *ticket {
	var shares [shareKinds]share
	zone := q.Route.Zone
	shares[domainShare] = share{kind: domainShare, zone: zone, domain: domainOf(q.Question.Name, zone)}
	shares[totalShare] = share{kind: totalShare}
	if zone != "" {
		shares[zoneShare] = share{kind: zoneShare, zone: zone}
	}
	if q.Client.IsValid() {
		shares[clientShare] = share{kind: clientShare, client: q.Client}
	}
	t, full := r.admission.enter(ctx, &shares, &set.limits)
	if t == nil {
		r.refuse(set, q, full)
	}
	return t
}

// refuse counts a query that was rejected by a full quota or evicted from it. It logs at most once per logEvery for each quota.
func (r *Recursor) refuse(set *settings, q *Query, full share) {
	r.count.busy.Add(1)
	if !r.busyLog.Allow(full, logEvery) {
		return
	}
	fields := []zap.Field{zap.String("key", full.kind.key()), zap.Int("limit", set.limits[full.kind]), zap.Stringer("client", q.Client),
		zap.String("domain", domainOf(q.Question.Name, q.Route.Zone))}
	if q.Route.Zone != "" {
		fields = append(fields, zap.String("zone", q.Route.Zone))
	}
	advice := "raise the key"
	if set.limits[totalShare] < set.cfg.Shares.Total {
		advice = "raise the limit of open files, which has lowered the key"
	}
	r.deps.Logger.Warn("a DNS query failed because too many queries already wait for upstream servers; check the client and the servers, or "+advice,
		fields...)
}

// domainOf returns the registered domain of name, or the /16 (IPv4) or /32 (IPv6) network of a reverse name. Names under this
// suffix have one operator, so they tend to fail together. In a forwarded zone, the result has at least one label more than the
// zone.
func domainOf(name, zone string) string {
	name = catalog.Fold(name)
	var labels int
	switch {
	case strings.HasSuffix(name, ".in-addr.arpa."):
		labels = 2 + 2
	case strings.HasSuffix(name, ".ip6.arpa."):
		labels = 2 + 8
	default:
		suffix, _ := publicsuffix.PublicSuffix(strings.TrimSuffix(name, "."))
		labels = strings.Count(suffix, ".") + 2
	}
	if zone != "" {
		labels = max(labels, dns.CountLabel(zone)+1)
	}
	start, _ := dns.PrevLabel(name, labels)
	return name[start:]
}
