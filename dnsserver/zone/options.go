package zone

import (
	"context"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/catalog"
)

// SOA has the numbers of the zone's SOA record, in seconds.
type SOA struct {
	Refresh uint32 `hcl:"refresh" doc:"seconds between checks for changes by secondaries"`
	Retry   uint32 `hcl:"retry" doc:"seconds before a failed check is repeated"`
	Expire  uint32 `hcl:"expire" doc:"seconds for which secondaries answer without a successful check"`
	MinTTL  uint32 `hcl:"min_ttl" doc:"seconds for which resolvers may cache that a name does not exist"`
}

// Options configure a Zone. The caller has validated them.
type Options struct {
	Settings
	AllInstances bool // ignore the answer limits in the metadata of instances
	Unbounded    bool // return more addresses and SRV records than fit into a message
	// LocalTimeout limits the time for names of the agent's own datacenter; 0 means no limit.
	LocalTimeout time.Duration
	// Datacenters lists all known datacenters, the nearest first. Optional; nil means the
	// agent's own only.
	Datacenters func() []string
	// Services lists the services of the agent's datacenter. Stale says that the list may be
	// outdated. Optional; nil disables browsing with DNS-SD.
	Services func(context.Context) (names []string, stale bool, err error)
	// Near returns a function for the distance of nodes in the agent's datacenter, by folded
	// name. Near instances come first in answers. Those with equal or unknown distance are in
	// random order. Optional; if Near or the returned function is nil, the order is random.
	Near func() func(node string) (distance float64, known bool)
	// Execute executes prepared queries. Optional; nil disables them.
	Execute Execute
	// Hides reports whether the ACLs hide a service. Its names of the mesh then fail, as in
	// Consul. Optional.
	Hides func(ctx context.Context, service string) bool
}

// Settings has the configured settings of a Zone. Fields with a tag are keys of dns_config.
type Settings struct {
	Domain            string // such as "consul."
	AltDomain         string // optional second name of the zone
	Datacenter        string // the agent's own
	TranslateWANAddrs bool   // use WAN addresses for nodes of remote datacenters

	NodeTTL      time.Duration            `hcl:"node_ttl" doc:"TTL of node answers"`
	PTRTTL       time.Duration            `hcl:"ptr_ttl" doc:"TTL of answers to reverse lookups"`
	ServiceTTL   map[string]time.Duration `hcl:"service_ttl" doc:"TTL of service answers by name, prefix with *, or *"`
	SOA          SOA                      `hcl:"soa" doc:"the SOA record"`
	OnlyPassing  bool                     `hcl:"only_passing" doc:"leave out services in the state warning"`
	ARecordLimit int                      `hcl:"a_record_limit" doc:"maximum number of address records in an answer; 0 means no limit"`
	NodeMetaTXT  bool                     `hcl:"enable_additional_node_meta_txt" doc:"add node metadata as TXT records"`
}

// domain is a domain name of the zone, prepared for comparison.
type domain struct {
	name   string   // folded, with the final dot
	labels []string // folded
}

func newDomain(s string) domain {
	name := catalog.Fold(dns.Fqdn(strings.TrimPrefix(s, ".")))
	return domain{name, dns.SplitDomainName(name)}
}

// ttls has the configured TTLs of services.
type ttls struct {
	exact  map[string]uint32
	prefix map[string]uint32 // without the final *; "" is the default
}

func newTTLs(m map[string]time.Duration) ttls {
	t := ttls{exact: map[string]uint32{}, prefix: map[string]uint32{}}
	for k, d := range m {
		name := catalog.Fold(k)
		if p, ok := strings.CutSuffix(name, "*"); ok {
			t.prefix[p] = seconds(d)
			continue
		}
		t.exact[name] = seconds(d)
	}
	return t
}

// answerFrom returns the TTL for a folded service name: that of the name, else of the longest prefix,
// else 0.
func (t *ttls) of(service string) uint32 {
	if v, ok := t.exact[service]; ok {
		return v
	}
	if len(t.prefix) == 0 {
		return 0
	}
	for n := len(service); n >= 0; n-- {
		if v, ok := t.prefix[service[:n]]; ok {
			return v
		}
	}
	return 0
}

// maxTTL is the largest valid TTL (RFC 2181, section 8).
const maxTTL = 1<<31 - 1

// seconds converts a duration to a TTL and rounds down.
func seconds(d time.Duration) uint32 {
	s := int64(d / time.Second)
	return uint32(min(max(s, 0), maxTTL))
}
