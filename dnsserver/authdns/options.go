package authdns

import (
	"context"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
	"consul.internal/model/roster"
	"consul.internal/view"
)

// SOA holds the timer values of the zone's SOA record, in seconds.
type SOA struct {
	Refresh uint32 `hcl:"refresh" doc:"how often secondaries check for changes, in seconds"`
	Retry   uint32 `hcl:"retry" doc:"how long secondaries wait to retry a failed refresh, in seconds"`
	Expire  uint32 `hcl:"expire" doc:"how long secondaries keep serving the zone without a successful refresh, in seconds"`
	MinTTL  uint32 `hcl:"min_ttl" doc:"how long resolvers may cache negative answers, in seconds"`
}

// Options configures a Zone. The caller is responsible for validating the values.
type Options struct {
	Settings
	AllInstances  bool // ignore dns-answer-limit in service metadata
	StrictAliases bool // a name is a CNAME for all query types or for none, as a zone file requires
	Unbounded     bool // do not cap address and SRV records at what fits in one message
	Recursors     bool // the agent has recursors
	// LocalTimeout bounds lookups in the local datacenter; 0 means no limit.
	LocalTimeout time.Duration
	// Far reports whether the local datacenter's servers are too far away to answer within LocalTimeout. If so, LocalTimeout is
	// ignored. Optional.
	Far func() bool
	// Datacenters is nil if only the local datacenter is known.
	Datacenters roster.Source
	// Services lists the local datacenter's services and reports whether the list may be outdated.
	// If nil, DNS-SD browsing is disabled.
	Services func(context.Context) (names []string, stale bool, err error)
	// Near returns a function that maps a local node's case-folded name to its distance. Answers
	// list the nearest instances first, in random order where distances are equal or unknown. If
	// Near or the returned function is nil, the whole order is random.
	Near func() func(node string) (distance float64, known bool)
	// Execute runs prepared queries. If nil, prepared queries are disabled.
	Execute Execute
	// Hides reports whether ACLs hide a service, in which case queries for its mesh names fail, as
	// in Consul. Optional.
	Hides func(ctx context.Context, service string) bool
	// Virtual is called with a service's mesh endpoints whenever its virtual IP is returned. It must not block. Optional.
	Virtual func(datacenter string, endpoints *view.Service)

	EntryNetworks []clientnet.Network // the networks of the config entry client-networks

	Agent      Agent
	NoPolicies bool // ignore traffic policies; drains still apply
	// Policy returns the traffic policy to use for a service instead of the stored policy, which may be nil. Optional.
	Policy func(service string, stored *catalog.Policy) *catalog.Policy
	// Random returns the seed for each weighted pick. If nil, math/rand is used.
	Random func() uint64
}

// Settings is the user-configurable part of Options. Tagged fields are decoded from dns_config.
type Settings struct {
	Domain            string // such as "consul."
	AltDomain         string // optional second name of the zone
	Datacenter        string // name of the local datacenter
	TranslateWANAddrs bool   // use WAN addresses for nodes of remote datacenters

	NodeTTL      time.Duration            `hcl:"node_ttl" doc:"TTL of node answers"`
	PTRTTL       time.Duration            `hcl:"ptr_ttl" doc:"TTL of answers to reverse lookups"`
	ServiceTTL   map[string]time.Duration `hcl:"service_ttl" doc:"TTL of service answers, keyed by service name, prefix* or *"`
	SOA          SOA                      `hcl:"soa" doc:"the SOA record"`
	OnlyPassing  bool                     `hcl:"only_passing" doc:"also omit instances whose status is warning"`
	ARecordLimit int                      `hcl:"a_record_limit" doc:"maximum number of address records in an answer; 0 means no limit"`
	NodeMetaTXT  bool                     `hcl:"enable_additional_node_meta_txt" doc:"add node metadata as TXT records"`

	KeepPrivateNames bool `hcl:"keep_private_names" doc:"do not ask the recursors for home.arpa and the reverse names of private addresses"`

	ClientLocalities map[string]clientnet.Network `hcl:"client_localities" doc:"where clients without an agent are, keyed by network"`
	ForwardZones     map[string][]string          `hcl:"forward_zones" doc:"servers of the zones that only this agent forwards, keyed by zone"`
}

// domain is a domain name of the zone, prepared for comparison.
type domain struct {
	name   string   // case-folded and fully qualified
	labels []string // the labels of name
}

func newDomain(s string) domain {
	name := catalog.Fold(dns.Fqdn(strings.TrimPrefix(s, ".")))
	return domain{name, dns.SplitDomainName(name)}
}

// ttls indexes Settings.ServiceTTL by exact name and by prefix.
type ttls struct {
	exact  map[string]uint32
	prefix map[string]uint32 // keyed without the trailing *; the key "" holds the default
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

// of returns the TTL for a case-folded service name. An exact match wins over the longest
// matching prefix; with no match, the TTL is 0.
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
