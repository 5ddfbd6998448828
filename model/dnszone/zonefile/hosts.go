package zonefile

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

const ptr = dnszone.Type(dns.TypePTR)

func isReverse(zone string) bool {
	return dnszone.Within(zone, "in-addr.arpa.") || dnszone.Within(zone, "ip6.arpa.")
}

func hostFields(line string) []string {
	line, _, _ = strings.Cut(line, "#")
	return strings.Fields(strings.TrimSuffix(line, "\x1a"))
}

// formatOf returns Hosts if the first entry of a file begins with an IP address, and otherwise Zone. A PTR record always means
// Zone, because a name in a reverse zone can look like an address.
func formatOf(text string) Format {
	for line := range strings.Lines(text) {
		if words := hostFields(line); len(words) > 0 {
			_, err := netip.ParseAddr(words[0])
			if err == nil && !slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, "PTR") }) {
				return Hosts
			}
			break
		}
	}
	return Zone
}

// readHosts reads a hosts file. It skips the entries outside f.Zone, because a hosts file mixes the names of many zones.
func (f *File) readHosts(name, text string) error {
	at := Place{File: name}
	for line := range strings.Lines(text) {
		at.Line++
		if words := hostFields(line); len(words) > 0 {
			if err := f.host(at, words); err != nil {
				return fmt.Errorf("%s: %w", at, err)
			}
		}
	}
	return nil
}

func (f *File) host(at Place, words []string) error {
	a, err := netip.ParseAddr(words[0])
	if err != nil || len(words) == 1 {
		return fmt.Errorf("%.60q is not a line of a hosts file: write an address, and then its names", strings.Join(words, " "))
	}
	var names []string
	for _, word := range words[1:] {
		name, err := dnszone.ParseName(word)
		if err != nil {
			return err
		}
		if strings.ContainsAny(word, `,;"`) {
			return fmt.Errorf("%.100q is not the name of a host: put only spaces between names, and # before a comment", word)
		}
		if !wellKnown(name) {
			names = append(names, name)
		}
	}
	switch a = a.Unmap(); {
	case len(names) == 0:
	case a.Zone() != "", a.IsLoopback():
		f.warn(at, "%s is skipped, because the address has a meaning on one machine only", a)
	case isReverse(f.Zone):
		return f.pointer(at, a, names)
	default:
		return f.addresses(at, a, names)
	}
	return nil
}

// wellKnown reports whether operating systems put a name into every hosts file.
func wellKnown(name string) bool {
	for _, prefix := range []string{"ip6-", "ipv6-"} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return slices.Contains([]string{"localhost.", "loopback.", "localnet.", "mcastprefix.", "allnodes.", "allrouters.", "allhosts."}, rest)
		}
	}
	return slices.Contains([]string{
		"localhost.", "localhost4.", "localhost6.", "broadcasthost.",
		"localhost.localdomain.", "localhost4.localdomain4.", "localhost6.localdomain6.",
	}, name)
}

// addresses adds an address to each name. A name of one label is relative to the zone.
func (f *File) addresses(at Place, a netip.Addr, names []string) error {
	t := dnszone.Type(dns.TypeAAAA)
	if a.Is4() {
		t = dnszone.Type(dns.TypeA)
	}
	for i, name := range names {
		if dns.CountLabel(name) == 1 {
			name += f.Zone
		}
		switch names[i] = name; {
		case slices.Contains(names[:i], name):
		case !dnszone.Within(name, f.Zone):
			f.warn(at, "%s is skipped, because the name is outside the DNS zone %s", dnszone.Display(name), dnszone.Display(f.Zone))
		default:
			if err := f.add(&Entry{dnszone.Set{Name: name, Type: t, Data: []dnszone.Data{a.AsSlice()}}, at, true}); err != nil {
				return err
			}
		}
	}
	return nil
}

// pointer adds a PTR record for an address, if no earlier line has added one. The target is the first name with more than one
// label, or else the first name.
func (f *File) pointer(at Place, a netip.Addr, names []string) error {
	owner, _ := dns.ReverseAddr(a.String()) // the address is valid
	if !dnszone.Within(owner, f.Zone) {
		f.warn(at, "%s is skipped, because the address is outside the DNS zone %s", a, dnszone.Display(f.Zone))
		return nil
	}
	if f.byKey[dnszone.Key{Name: owner, Type: ptr}] != nil {
		return nil
	}
	d, err := ptr.ParseData(names[max(slices.IndexFunc(names, func(name string) bool { return dns.CountLabel(name) > 1 }), 0)])
	if err != nil {
		return err
	}
	return f.add(&Entry{dnszone.Set{Name: owner, Type: ptr, Data: []dnszone.Data{d}}, at, true})
}
