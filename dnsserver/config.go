package dnsserver

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/clientnet"
)

// Config configures a Server. Package configs decodes dns_config into the tagged fields.
// The fields that Config.fixed compares need a restart, and all others can be reloaded.
type Config struct {
	Addrs       []string // host:port, each served over UDP and TCP; port 0 selects a free one
	TLSAddrs    []string // host:port for DNS over TLS; optional
	MachinePort MachinePort
	Limits      Limits
	Transfer    transfer.Config // zone transfers to secondaries; requires Deps.Transfer

	SharedAddresses []string `hcl:"shared_addresses" reload:"no" doc:"addresses that several machines share; served even while this one lacks them"`
	UDPSockets      int      `hcl:"udp_sockets" reload:"no" doc:"UDP sockets for each address; 0 means one for every two CPUs, up to 8, and one on loopback"`
	CookieSecret    string   `hcl:"cookie_secret" reload:"no" doc:"32 hex digits; agents with the same secret accept the same DNS cookies; random if empty"`

	authdns.Settings `hcl:",inline"`
	Sort             string `hcl:"sort" doc:"order of a service's instances: random, or near (lowest round-trip time first; local datacenter only)"`

	EnableTruncate     bool          `hcl:"enable_truncate" doc:"set the TC flag on truncated UDP answers"`
	UDPAnswerLimit     int           `hcl:"udp_answer_limit" doc:"maximum number of records in a UDP answer without EDNS"`
	DisableCompression bool          `hcl:"disable_compression" doc:"do not compress names in answers"`
	MaxStale           time.Duration `hcl:"max_stale" doc:"maximum age of stale answers for names of other datacenters; local names have no limit"`

	Recursion recurse.Config `hcl:",inline"` // for names outside the zone; disabled without upstreams
	Guard     Guard          `hcl:",inline"`
	Observe   observe.Config `hcl:",inline"`
	Chaos     authdns.Chaos  `hcl:",inline"`
}

const (
	sortRandom = "random"
	sortNear   = "near"
)

// SOA holds the timer values of the SOA record, in seconds.
type SOA = authdns.SOA

// Limits bounds the resources that clients can use.
type Limits struct {
	UDPInFlight      int           // maximum concurrent UDP queries, and queue length; a full queue drops an old query
	UDPBurst         int           // queue length during a short burst
	TCPConns         int           // concurrent connections for each listening address
	TCPConnsPerAddr  int           // concurrent connections from one client address
	TCPIdle          time.Duration // how long a connection may be idle
	QueryTimeout     time.Duration // timeout for names in the local datacenter
	RemoteTimeout    time.Duration // timeout for names in remote datacenters
	DrainTimeout     time.Duration // how long Close waits for answers in progress
	LogPanicInterval time.Duration // log at most one stack trace per interval
}

// connParts caps the connections on each listening address at the process's file descriptor limit divided by connParts.
const connParts = 16

func DefaultConfig() Config {
	return Config{
		Addrs: []string{"127.0.0.1:8600"},
		Settings: authdns.Settings{
			Domain: "consul.", Datacenter: "dc1", NodeMetaTXT: true, SOA: SOA{Refresh: 3600, Retry: 600, Expire: 86400},
		},
		Sort:           sortRandom,
		UDPAnswerLimit: 3, // as many as fit into 512 bytes with long names
		Recursion:      recurse.DefaultConfig(),
		Guard:          DefaultGuard(),
		Limits: Limits{
			UDPInFlight:      udpInFlight(),
			UDPBurst:         1 << 14,                // more than a socket holds
			TCPConns:         1024,                   // each connection has a goroutine and 8 KiB of buffers
			TCPConnsPerAddr:  128,                    // forwarders keep far fewer connections open
			TCPIdle:          10 * time.Second,       // RFC 7766, section 6.2.3: seconds, not minutes
			QueryTimeout:     100 * time.Millisecond, // this timeout and the next are documented in docs/reference/dns.md
			RemoteTimeout:    500 * time.Millisecond,
			DrainTimeout:     2 * time.Second, // longer than any single answer takes
			LogPanicInterval: time.Second,     // a flood must not fill the disk
		},
	}
}

// udpInFlight returns the default for Limits.UDPInFlight. Answering takes microseconds, so a
// higher limit would only leave more queries waiting for a CPU.
func udpInFlight() int { return 256 * cpu.Cores() }

// Validate returns all errors in the configuration.
func (c *Config) Validate() error {
	var errs []error
	bad := func(key, format string, args ...any) {
		errs = append(errs, fault.InKey(key, format, args...))
	}
	c.validateNames(bad)
	c.validateSockets(bad)
	if secret, err := hex.DecodeString(c.CookieSecret); err != nil || (len(secret) != 0 && len(secret) != cookieSecretLen) {
		bad("dns_config.cookie_secret", `dns_config.cookie_secret must have 32 hex digits: "openssl rand -hex 16" makes one`)
	}
	for i, a := range c.Addrs {
		host, port, err := net.SplitHostPort(a)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil || net.ParseIP(strings.SplitN(host, "%", 2)[0]) == nil {
			bad("addresses.dns", "addresses.dns, ports.dns: %q is not an IP address and a port", a)
		}
		if slices.Contains(c.Addrs[:i], a) && !strings.HasSuffix(a, ":0") {
			bad("addresses.dns", "addresses.dns: %s is listed twice", a)
		}
	}
	for _, a := range c.TLSAddrs {
		if _, err := netip.ParseAddrPort(a); err != nil {
			bad("addresses.dns", "addresses.dns, ports.dns_tls: %q is not an IP address and a port", a)
		}
	}
	if len(c.Addrs) == 0 {
		bad("addresses.dns", "addresses.dns and client_addr have no address to serve DNS on")
	}
	if c.NodeTTL < 0 {
		bad("dns_config.node_ttl", "dns_config.node_ttl: %v is negative; use 0 or more", c.NodeTTL)
	}
	if c.PTRTTL < 0 {
		bad("dns_config.ptr_ttl", "dns_config.ptr_ttl: %v is negative; use 0 or more", c.PTRTTL)
	}
	for name, ttl := range c.ServiceTTL {
		if ttl < 0 {
			bad("dns_config.service_ttl", "dns_config.service_ttl[%q]: %v is negative; use 0 or more", name, ttl)
		}
		if i := strings.IndexByte(name, '*'); name == "" || (i >= 0 && i != len(name)-1) {
			bad("dns_config.service_ttl", "dns_config.service_ttl[%q]: must be a service name, a prefix that ends with *, or *", name)
		}
	}
	if c.UDPAnswerLimit < 0 {
		bad("dns_config.udp_answer_limit", "dns_config.udp_answer_limit: %d is negative; use 0 or more", c.UDPAnswerLimit)
	}
	if c.ARecordLimit < 0 {
		bad("dns_config.a_record_limit", "dns_config.a_record_limit: %d is negative; use 0 or more", c.ARecordLimit)
	}
	if c.MaxStale < 0 {
		bad("dns_config.max_stale", "dns_config.max_stale: %v is negative; use 0 or more", c.MaxStale)
	}
	if err := clientnet.Check(clientnet.Listed(c.ClientLocalities)); err != nil {
		bad("dns_config.client_localities", "dns_config.client_localities: %w", err)
	}
	if _, err := authdns.New(c.options(), nil, nil).ParseForwardZones(); err != nil {
		bad("dns_config.forward_zones", "dns_config.forward_zones: %w", err)
	}
	if c.Sort != sortRandom && c.Sort != sortNear {
		bad("dns_config.sort", "dns_config.sort cannot be %q: use %s or %s", c.Sort, sortRandom, sortNear)
	}
	c.Guard.validate(bad)
	errs = append(errs, c.Transfer.Validate(), c.Recursion.Validate(), c.Observe.Validate(), c.Chaos.Validate())
	if err := checkRecursors(c); err != nil {
		errs = append(errs, err)
	}
	if !c.Limits.positive() {
		bad("", "dnsserver: each value of Config.Limits must be above zero")
	}
	return errors.Join(errs...)
}

// positive reports whether every limit is above zero.
func (l *Limits) positive() bool {
	leastCount := min(l.UDPInFlight, l.TCPConns, l.TCPConnsPerAddr)
	leastDuration := min(l.TCPIdle, l.QueryTimeout, l.RemoteTimeout, l.DrainTimeout, l.LogPanicInterval)
	return leastCount > 0 && leastDuration > 0
}

func (c *Config) validateNames(bad func(key, format string, args ...any)) {
	if err := checkDomain(c.Domain); err != nil {
		bad("domain", "domain: %w", err)
	}
	if !catalog.ValidDNSLabel(c.Datacenter) && !validDatacenter(c.Datacenter) {
		bad("datacenter", "datacenter: %q is not valid in a DNS name: use letters, digits, hyphens and underscores", c.Datacenter)
	}
	if c.AltDomain == "" {
		return
	}
	if err := checkDomain(c.AltDomain); err != nil {
		bad("alt_domain", "alt_domain: %w", err)
		return
	}
	alt := catalog.Fold(dns.Fqdn(strings.TrimPrefix(c.AltDomain, ".")))
	first, _, _ := strings.Cut(alt, ".")
	switch {
	case alt == catalog.Fold(dns.Fqdn(strings.TrimPrefix(c.Domain, "."))):
		bad("alt_domain", "alt_domain: %q is the same as domain; remove it", c.AltDomain)
	case authdns.IsKeyword(first):
		bad("alt_domain", "alt_domain: %q starts with %q, which is a keyword in DNS names; choose another", c.AltDomain, first)
	case first == catalog.Fold(c.Datacenter):
		bad("alt_domain", "alt_domain: %q starts with the name of the datacenter, which makes names below it ambiguous; "+
			"choose another", c.AltDomain)
	}
}

// checkDomain returns an error if s is not a valid zone name. A leading and a trailing dot are
// allowed.
func checkDomain(s string) error {
	name := strings.TrimSuffix(strings.TrimPrefix(s, "."), ".")
	if len(s) > catalog.MaxDomain {
		return fmt.Errorf("the domain %q is longer than %d bytes", name, catalog.MaxDomain)
	}
	for label := range strings.SplitSeq(name, ".") {
		if !catalog.ValidDNSLabel(strings.ReplaceAll(label, "_", "-")) {
			return fmt.Errorf("%q is not a DNS name: its label %q is not made of letters, digits and hyphens", name, label)
		}
	}
	return nil
}

// validDatacenter reports whether s is a valid datacenter name, which, unlike a host name, may
// contain underscores.
func validDatacenter(s string) bool {
	return s != "" && catalog.ValidDNSLabel("x"+strings.ReplaceAll(s, "_", "-")+"x")
}

func (c *Config) options() authdns.Options {
	return authdns.Options{Settings: c.Settings, Recursors: len(c.Recursion.Upstreams) > 0, LocalTimeout: c.Limits.QueryTimeout}
}

// fixed returns an error listing the non-reloadable settings that differ between c and o, if any.
func (c *Config) fixed(o *Config) error {
	var names []string
	note := func(name string, same bool) {
		if !same {
			names = append(names, name)
		}
	}
	note("domain", c.Domain == o.Domain)
	note("alt_domain", c.AltDomain == o.AltDomain)
	note("datacenter", c.Datacenter == o.Datacenter)
	note("addresses.dns, ports.dns", slices.Equal(c.Addrs, o.Addrs))
	note("ports.dns_tls", slices.Equal(c.TLSAddrs, o.TLSAddrs))
	note("dns_config.shared_addresses", slices.Equal(c.SharedAddresses, o.SharedAddresses))
	note("dns_config.udp_sockets", c.UDPSockets == o.UDPSockets)
	note("dns_config.cookie_secret", c.CookieSecret == o.CookieSecret)
	note("limits", c.Limits == o.Limits && c.Recursion.Limits == o.Recursion.Limits)
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("restart the agent to apply the changed settings %s", strings.Join(names, ", "))
}
