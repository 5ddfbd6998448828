package authdns

import (
	"context"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file decides which names Settings.KeepPrivateNames keeps from the recursors.

// PrivateZone returns the locally served zone that answers a query in place of the recursors, or "". A forwarded zone wins, even if it
// is forwarded to the recursors.
func (z *Zone) PrivateZone(ctx context.Context, name string, qtype uint16) string {
	if !z.opt.KeepPrivateNames {
		return ""
	}
	name = catalog.Fold(name)
	starts := dns.Split(name)
	if qtype == dns.TypeDS && len(starts) > 0 {
		// The parent answers. Validators need its proof that home.arpa is not signed (RFC 8375, section 4).
		starts = starts[1:]
	}
	for _, at := range starts {
		if locallyServed(name[at:]) && !z.isForwarded(z.src.Zones(ctx), name[starts[0]:]) {
			return name[at:]
		}
	}
	return ""
}

// Encloses reports whether a DNS zone or a domain of the agent is at or below name. Such a name must not be NXDOMAIN (RFC 8020).
func (z *Zone) Encloses(ctx context.Context, name string) bool {
	name = catalog.Fold(name)
	zones := z.src.Zones(ctx)
	listed, _, _ := z.closest(zones, name)
	hasDomain := dnszone.Within(z.primary.name, name) || dnszone.Within(newDomain(z.opt.AltDomain).name, name)
	return hasDomain || listed.Name == name || zones.HasBelow(name) || z.forwarded.HasBelow(name)
}

// locallyServed reports whether a canonical name is the apex of a zone of RFC 6303, RFC 7793 or RFC 8375.
func locallyServed(name string) bool {
	const zeros = "0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.ip6.arpa."
	switch name {
	case "home.arpa.", "10.in-addr.arpa.", "168.192.in-addr.arpa.",
		"0.in-addr.arpa.", "127.in-addr.arpa.", "254.169.in-addr.arpa.", "255.255.255.255.in-addr.arpa.",
		"2.0.192.in-addr.arpa.", "100.51.198.in-addr.arpa.", "113.0.203.in-addr.arpa.",
		"0." + zeros, "1." + zeros, "d.f.ip6.arpa.", "8.b.d.0.1.0.0.2.ip6.arpa.",
		"8.e.f.ip6.arpa.", "9.e.f.ip6.arpa.", "a.e.f.ip6.arpa.", "b.e.f.ip6.arpa.":
		return true
	}
	label, parent, _ := strings.Cut(name, ".")
	between := func(least, most int) bool {
		n, err := strconv.Atoi(label)
		return err == nil && n >= least && n <= most
	}
	return (parent == "172.in-addr.arpa." && between(16, 31)) || (parent == "100.in-addr.arpa." && between(64, 127))
}
