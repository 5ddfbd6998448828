package recurse

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/upstream"
)

// Config configures a Recursor. All fields except Limits can be reloaded.
type Config struct {
	Upstreams []upstream.Address // servers to forward to; empty disables recursion
	Limits    Limits

	CacheConfig `hcl:",inline"`

	Timeout    time.Duration  `hcl:"recursor_timeout" doc:"how long to wait for each recursor"`
	MaxTTL     time.Duration  `hcl:"recursor_max_ttl" doc:"longest TTL of a recursor's answer, in the cache and for clients; 0 turns the cache off"`
	CAFile     string         `hcl:"recursor_ca_file" doc:"PEM file with the authorities of encrypted upstreams, trusted besides those of the system"`
	RandomCase bool           `hcl:"recursor_random_case" doc:"send names to upstreams in random case, which makes replies harder to forge; false sends lower case"`
	Strategy   string         `hcl:"recursor_strategy" doc:"order in which recursors are tried: sequential or random"`
	Allow      []netip.Prefix `hcl:"recursion_allow" doc:"networks whose clients may use the recursors; default is private and loopback networks and this machine"`
	// AllowLocal also allows clients with an address of this machine's interfaces. Loopback addresses must still be listed in
	// Allow.
	AllowLocal bool
	Shares     Shares `hcl:",inline"`
}

// Limits bounds a Recursor's concurrency, cache size and timeouts.
type Limits struct {
	Waiting      int           // maximum number of client queries waiting for a lookup, or queued by a limit in Shares
	Total        time.Duration // overall timeout for a lookup across all upstreams
	MaxNegative  time.Duration // maximum lifetime of a negative answer
	MaxStale     time.Duration // how long expired answers are kept
	StaleAfter   time.Duration // how long a query waits for a refresh before an expired answer is served
	StaleInDoubt time.Duration // replaces StaleAfter while the first upstream is down or has missed several queries
	RecheckAfter time.Duration // how long to serve an expired answer after a failure before retrying
}

// Values of Config.Strategy: upstreams are asked in the configured order, or in random order.
const (
	Sequential = "sequential"
	Random     = "random"
)

// DefaultTimeout is the default time limit for an upstream, as in Consul.
const DefaultTimeout = 2 * time.Second

func DefaultConfig() Config {
	return Config{
		Timeout: DefaultTimeout, Strategy: Sequential,
		Allow:       PrivateRanges(),
		MaxTTL:      24 * time.Hour, // RFC 8767, section 4, requires a limit
		CacheConfig: CacheConfig{CacheSize: defaultCacheSize},
		AllowLocal:  true, RandomCase: true,
		Shares: Shares{Total: 5000, PerClient: 2500, PerZone: 2000, PerDomain: 1000},
		Limits: Limits{
			Waiting:      mostQueries,             // each query has a goroutine and two small buffers
			Total:        10 * time.Second,        // stub resolvers have given up twice by then (resolv.conf: 5 s)
			MaxNegative:  3 * time.Hour,           // RFC 2308, section 5
			MaxStale:     24 * time.Hour,          // RFC 8767, section 5: one to three days
			StaleAfter:   1800 * time.Millisecond, // RFC 8767, section 5
			StaleInDoubt: 500 * time.Millisecond,
			RecheckAfter: 30 * time.Second, // RFC 8767, section 5
		},
	}
}

// PrivateRanges returns the networks of private (RFC 1918, RFC 4193), link-local, carrier-grade
// NAT (RFC 6598) and loopback addresses.
func PrivateRanges() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128"),
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
		netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("169.254.0.0/16"),
		netip.MustParsePrefix("fc00::/7"), netip.MustParsePrefix("fe80::/10"),
	}
}

// Validate returns all errors in the configuration.
func (c *Config) Validate() error {
	var errs []error
	bad := func(key, format string, args ...any) {
		errs = append(errs, fault.InKey(key, format, args...))
	}
	for i, u := range c.Upstreams {
		if err := upstream.Usable(u.Addr); err != nil {
			bad("recursors", "recursors: %s: %w", u, err)
		}
		if slices.Contains(c.Upstreams[:i], u) {
			bad("recursors", "recursors: %s is listed twice", u)
		}
	}
	if c.Timeout < time.Millisecond {
		bad("dns_config.recursor_timeout", "dns_config.recursor_timeout cannot be %s. Must be 1ms or more", c.Timeout)
	}
	errs = append(errs, c.CacheConfig.validate())
	if c.MaxTTL < 0 {
		bad("dns_config.recursor_max_ttl", "dns_config.recursor_max_ttl: %v is negative; use 0 or more", c.MaxTTL)
	}
	if _, err := loadTrust(c.CAFile, nil); err != nil {
		errs = append(errs, err)
	}
	if c.Strategy != Sequential && c.Strategy != Random {
		bad("dns_config.recursor_strategy", "dns_config.recursor_strategy cannot be %q: use %s or %s", c.Strategy, Sequential, Random)
	}
	for _, p := range c.Allow {
		if !p.IsValid() {
			bad("dns_config.recursion_allow", "dns_config.recursion_allow: %v is not a network", p)
		}
	}
	errs = append(errs, c.Shares.validate())
	l := &c.Limits
	positive := l.Waiting > 0 && min(l.Total, l.MaxNegative, l.StaleAfter, l.StaleInDoubt) > 0
	if !positive || l.MaxStale < 0 || l.RecheckAfter < 0 {
		bad("", "recurse: each value of Config.Limits must be above zero, except those of the cache, which must not be negative")
	}
	return errors.Join(errs...)
}

// CheckLoop returns an error if an upstream is an address that this agent listens on, because
// queries would loop. For wildcard listeners, it calls local to check whether an address
// belongs to this machine.
func (c *Config) CheckLoop(listening []netip.AddrPort, local func(netip.Addr) bool) error {
	for _, u := range c.Upstreams {
		if l, ok := listenerAt(u.Addr, listening, local); ok {
			return fault.InKey("recursors",
				"recursors: %s is this agent's own DNS address (%s), which would cause a loop; "+
					"use the DNS server that resolves names outside the domain", u, l)
		}
	}
	return nil
}
