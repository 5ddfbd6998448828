package transfer

import (
	"encoding/base64"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// Config says which secondaries may transfer the agent's domain and which are notified of changes.
type Config struct {
	Allow     []netip.Prefix   // networks that may transfer the zone without a key
	Keys      []Key            // TSIG keys that authorize transfers from any address
	Notify    []netip.AddrPort // secondaries to notify
	NotifyKey string           // name of the key that signs NOTIFY messages; optional if there is at most one key
	// From lists the addresses that the zone is served on. Secondaries check the source of a NOTIFY,
	// so it is sent from the address matching the secondary's family and scope. If none matches,
	// the system chooses the source address.
	From []netip.Addr
}

// Key is a TSIG key.
type Key struct {
	Name      string // a domain name
	Algorithm string // hmac-sha256, hmac-sha384 or hmac-sha512
	Secret    string // base64
}

const (
	// minSecret is the minimum length of a secret in bytes.
	minSecret = 16
	// maxNotify is the maximum number of secondaries to notify. Each has a goroutine.
	maxNotify = 64
)

// limits bounds the resources spent on secondaries. The values are not configurable.
type limits struct {
	transfers    int           // concurrent transfers
	queueTime    time.Duration // how long a transfer waits for a free slot
	message      time.Duration // timeout for sending one message
	total        time.Duration // timeout for a whole transfer
	catchUp      time.Duration // how long a transfer waits for recent changes
	catchUpUDP   time.Duration // how long a reply over UDP waits for recent changes
	journalBytes int           // maximum size of the journal
	pending      int           // maximum number of changes queued for the updater
	refusals     time.Duration // minimum interval between log lines about refused transfers
	notifyReply  time.Duration // how long to wait for the reply to a NOTIFY
	notifyMin    time.Duration // minimum interval between NOTIFY messages to a secondary
	notifyMax    time.Duration // maximum interval after failures
	notifyGap    time.Duration // minimum interval between NOTIFY messages to one secondary for different user-defined zones
	notifyAtOnce int           // maximum number of secondaries notified concurrently about user-defined zones
	notifyWarn   time.Duration // minimum interval, per secondary, between warnings about a failed NOTIFY for user-defined zones
}

func defaultLimits() limits {
	return limits{
		transfers:    4,                      // each uses a CPU for several seconds if the zone is large
		queueTime:    5 * time.Second,        // shorter than secondaries' own timeouts
		message:      10 * time.Second,       // ample for a 16 KiB message
		total:        15 * time.Minute,       // a transfer pins its zone version in memory for up to this long
		catchUp:      2 * time.Second,        // the updater normally catches up in milliseconds
		catchUpUDP:   100 * time.Millisecond, // short, so that spoofed queries cannot tie up the UDP workers
		journalBytes: 16 << 20,               // hours of history in a quiet datacenter
		pending:      1 << 16,                // a few seconds' worth at the peak change rate
		refusals:     10 * time.Second,       // a flood must not fill the disk
		notifyReply:  3 * time.Second,        // left unspecified by RFC 1996, section 3.6
		notifyMin:    time.Second,            // each NOTIFY causes a query
		notifyMax:    time.Minute,            // RFC 1996, section 3.6: 60 seconds
		notifyGap:    10 * time.Millisecond,  // 1,000 zones take 10 s
		notifyAtOnce: 16,                     // each has a goroutine and a socket
		notifyWarn:   time.Hour,              // a remote datacenter may never reach the secondary
	}
}

// On reports whether there are clients that may transfer the zone.
func (c *Config) On() bool { return len(c.Allow)+len(c.Keys) > 0 }

// Validate returns all errors in the configuration.
func (c *Config) Validate() error {
	var errs []error
	bad := func(key, format string, args ...any) { errs = append(errs, fault.InKey(key, format, args...)) }
	for i, k := range c.Keys {
		if _, ok := dns.IsDomainName(k.Name); !ok || k.Name == "" || strings.HasPrefix(k.Name, ".") {
			bad("dns_config.transfer.key",
				"dns_config.transfer.key: %q is not a valid key name: use letters, digits, hyphens and dots", k.Name)
		}
		if slices.ContainsFunc(c.Keys[:i], func(o Key) bool { return o.fqdn() == k.fqdn() }) {
			bad("dns_config.transfer.key", "dns_config.transfer.key: %s is defined twice", k.Name)
		}
		if !slices.Contains(algorithms(), k.algorithm()) {
			bad("dns_config.transfer.key."+k.Name+".algorithm",
				"dns_config.transfer.key.%s.algorithm cannot be %q: use hmac-sha256, hmac-sha384 or hmac-sha512", k.Name, k.Algorithm)
		}
		if raw, err := base64.StdEncoding.DecodeString(k.Secret); err != nil || len(raw) < minSecret {
			bad("dns_config.transfer.key."+k.Name+".secret",
				"dns_config.transfer.key.%s.secret must be at least %d bytes in base64", k.Name, minSecret)
		}
	}
	switch {
	case len(c.Notify) > maxNotify:
		bad("dns_config.transfer.notify",
			"dns_config.transfer.notify has more than %d secondaries; configure some of them to transfer the zone from others", maxNotify)
	case len(c.Notify) > 0 && !c.On():
		bad("dns_config.transfer.notify",
			"dns_config.transfer.notify has secondaries, but none may transfer the zone: set allow or key in dns_config.transfer")
	case c.NotifyKey != "" && c.key(Key{Name: c.NotifyKey}.fqdn()) == nil:
		bad("dns_config.transfer.notify_key", "dns_config.transfer.notify_key: there is no key %q in dns_config.transfer", c.NotifyKey)
	case len(c.Notify) > 0 && len(c.Keys) > 1 && c.NotifyKey == "":
		bad("dns_config.transfer.notify_key", "dns_config.transfer.notify_key: must name one of the keys, as there are several")
	}
	return errors.Join(errs...)
}

// DefaultAlgorithm is the TSIG algorithm used for keys that do not specify one.
const DefaultAlgorithm = "hmac-sha256"

func algorithms() []string { return []string{dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512} }

func (k Key) fqdn() string { return dns.CanonicalName(k.Name) }

func (k Key) algorithm() string { return dns.CanonicalName(k.Algorithm) }

// key returns the key with the given canonical name, or nil.
func (c *Config) key(name string) *Key {
	i := slices.IndexFunc(c.Keys, func(k Key) bool { return k.fqdn() == name })
	if i < 0 {
		return nil
	}
	return &c.Keys[i]
}

// signer returns the key for NOTIFY messages, or nil.
func (c *Config) signer() *Key {
	if c.NotifyKey != "" {
		return c.key(Key{Name: c.NotifyKey}.fqdn())
	}
	if len(c.Keys) == 1 {
		return &c.Keys[0]
	}
	return nil
}

// from returns the source address for NOTIFY messages to a secondary, or the zero Addr to let
// the system choose.
func (c *Config) from(to netip.Addr) netip.Addr {
	to = to.Unmap()
	for _, a := range c.From {
		if a = a.Unmap(); !a.IsUnspecified() && a.Is4() == to.Is4() &&
			a.IsLoopback() == to.IsLoopback() && a.IsLinkLocalUnicast() == to.IsLinkLocalUnicast() {
			return a
		}
	}
	return netip.Addr{}
}

func (c *Config) allows(a netip.Addr) bool {
	a = plain(a)
	return slices.ContainsFunc(c.Allow, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (c *Config) equal(o *Config) bool {
	return c.NotifyKey == o.NotifyKey && slices.Equal(c.Allow, o.Allow) &&
		slices.Equal(c.Keys, o.Keys) && slices.Equal(c.Notify, o.Notify) && slices.Equal(c.From, o.From)
}
