package configs

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/routing"
	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/model/lookups"
	"consul.internal/model/upstream"
)

// dns resolves dns_config and the other DNS-related keys.
func (r *resolver) dns(a *Addresses) dnsserver.Config {
	d := r.f.DNS.Config
	d.Addrs, d.TLSAddrs, d.Limits = texts(a.DNS), texts(a.DNSTLS), dnsserver.DefaultConfig().Limits
	d.MachinePort = a.machinePort
	d.Domain, d.AltDomain = dotted(value(r.f.Domain)), dotted(value(r.f.AltDomain))
	d.Datacenter, d.TranslateWANAddrs = strings.ToLower(value(r.f.Datacenter)), value(r.f.TranslateWANAddrs)
	d.Recursion.Limits, d.Recursion.Upstreams = dnsserver.DefaultConfig().Recursion.Limits, r.recursors()
	if len(d.Recursion.Allow) == 0 {
		d.Recursion.Allow, d.Recursion.AllowLocal = recurse.PrivateRanges(), true
	}
	d.Guard.CapPrivate = len(d.Guard.Exempt) > 0
	if len(d.Guard.Exempt) == 0 {
		d.Guard.Exempt = dnsserver.Loopback()
	}
	d.Transfer = r.transfer()
	r.validateDNS(d)
	if len(d.SharedAddresses) > 0 && len(d.Addrs) == 0 {
		r.warnf("dns_config.shared_addresses", "dns_config.shared_addresses has no effect, because DNS is off: set ports.dns")
	}
	own := func(addr netip.Addr) bool {
		return slices.ContainsFunc(r.loc.local(), func(n interfaceAddr) bool { return n.addr == addr })
	}
	if err := d.Recursion.CheckLoop(a.DNS, own); err != nil {
		r.errorf("recursors", "%v", err)
	}
	return d
}

// addMachinePort adds 127.0.0.1:53 to the DNS addresses if "consul resolver on" has asked for it. resolv.conf cannot name a port.
func (a *Addresses) addMachinePort(dataDir string) {
	if len(a.DNS) == 0 || dataDir == "" {
		return
	}
	if _, err := os.Stat(routing.PortRequest(dataDir)); err != nil {
		return
	}
	want := netip.MustParseAddrPort("127.0.0.1:53")
	covers := func(a netip.AddrPort) bool { return a == want || (a.Port() == want.Port() && a.Addr().IsUnspecified()) }
	if i := slices.IndexFunc(a.DNS, covers); i >= 0 {
		a.machinePort = dnsserver.MachinePort{Addr: a.DNS[i]}
		return
	}
	a.DNS, a.machinePort = append(a.DNS, want), dnsserver.MachinePort{Addr: want, Extra: true}
}

// validateDNS records the DNS server's configuration errors along with their file positions.
func (r *resolver) validateDNS(d dnsserver.Config) {
	if len(d.Addrs) == 0 { // validate the settings even when DNS is disabled
		d.Addrs = dnsserver.DefaultConfig().Addrs
	}
	for _, err := range fault.Split(d.Validate()) {
		key := ""
		if e, ok := errors.AsType[*fault.KeyError](err); ok {
			key = e.Key
		}
		if key != "datacenter" { // resolver.node already reports datacenter errors
			r.errorf(key, "%v", err)
		}
	}
}

// dotted adds a trailing dot to a non-empty domain name that lacks one.
func dotted(s string) string {
	if s == "" || strings.HasSuffix(s, ".") {
		return s
	}
	return s + "."
}

type dnsFile struct {
	dnsserver.Config `hcl:",inline"`
	Transfer         transferFile   `hcl:"transfer" doc:"zone transfers to secondaries, off unless allow or key is set; servers only"`
	AllowStale       *bool          `hcl:"allow_stale" always:"true" ignored:"every agent answers DNS from its own memory"`
	UseCache         *bool          `hcl:"use_cache" always:"true" ignored:"DNS is always answered from memory"`
	CacheMaxAge      *time.Duration `hcl:"cache_max_age" ignored:"DNS is always answered from memory"`
	PreferNSpace     *bool          `hcl:"prefer_namespace" later:"enterprise" doc:"read a two-part name as a namespace"`
}

type transferFile struct {
	Allow     []string                   `hcl:"allow" doc:"networks that may transfer the zone without a TSIG key"`
	Notify    []string                   `hcl:"notify" doc:"secondaries to notify of changes, as IP or IP:port (default port 53)"`
	NotifyKey *string                    `hcl:"notify_key" doc:"name of the key that signs NOTIFY messages; if there is only one key, it is the default"`
	Keys      map[string]transferKeyFile `hcl:"key" doc:"TSIG keys by name; a request signed with any of them may transfer the zone"`
}

type transferKeyFile struct {
	Algorithm *string `hcl:"algorithm" doc:"hmac-sha256, hmac-sha384 or hmac-sha512"`
	Secret    *string `hcl:"secret" doc:"shared secret, base64-encoded"`
}

// transfer returns the settings for zone transfers to secondaries.
func (r *resolver) transfer() transfer.Config {
	const key = "dns_config.transfer"
	f := &r.f.DNS.Transfer
	c := transfer.Config{NotifyKey: value(f.NotifyKey)}
	for _, text := range f.Allow {
		p, err := hclconf.ParseNetwork(text)
		if err != nil {
			r.errorf(key+".allow", "%s.allow: %v", key, err)
			continue
		}
		c.Allow = append(c.Allow, p)
	}
	for _, text := range f.Notify {
		a, err := upstream.ParseAddr(text, upstream.PlainPort)
		if err != nil {
			r.errorf(key+".notify", "%s.notify: %s: %v", key, text, err)
			continue
		}
		c.Notify = append(c.Notify, a)
	}
	for _, name := range sorted(f.Keys) {
		k := f.Keys[name]
		c.Keys = append(c.Keys, transfer.Key{
			Name: name, Algorithm: cmp.Or(value(k.Algorithm), transfer.DefaultAlgorithm), Secret: value(k.Secret),
		})
	}
	if err := c.Validate(); err != nil {
		r.errorf(key, "%v", err)
	}
	if (c.On() || len(c.Notify) > 0) && !value(r.f.Server) {
		r.errorf(key, "%s: only servers can transfer the zone, and this agent is a client; configure it on the servers", key)
	}
	return c
}

// lookups returns the value of record_lookups.
func (r *resolver) lookups() lookups.Mode {
	mode := cmp.Or(lookups.Mode(value(r.f.RecordLookups)), lookups.Agents)
	if mode != lookups.Agents && mode != lookups.Addresses && mode != lookups.Off {
		r.errorf("record_lookups", `record_lookups cannot be %q: use "agents", "addresses" or "off"`, mode)
	}
	return mode
}
