package dnszone

import (
	"iter"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// ParseName returns the canonical form of a name. The final dot is optional.
func ParseName(text string) (string, error) {
	if strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		return "", fault.Newf(fault.Invalid, "%.100q is not a DNS name: write an international name in Punycode (xn--...)", text)
	}
	if err := checkEscapes(text); err != nil {
		return "", fault.Newf(fault.Invalid, "%.100q is not a DNS name: %v", text, err)
	}
	var wire [255]byte
	n, err := dns.PackDomainName(dns.Fqdn(text), wire[:], 0, nil, false)
	var name string
	if err == nil {
		name, _, err = dns.UnpackDomainName(wire[:n], 0)
	}
	if err != nil || text == "" || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' }) {
		return "", fault.Newf(fault.Invalid,
			"%.100q is not a DNS name: it needs labels of 1 to 63 characters with dots between them, and 253 characters at most", text)
	}
	return catalog.Fold(name), nil
}

// ReverseName returns the name of the PTR record of an IP address, or "" if text is not an address.
func ReverseName(text string) string {
	name, _ := dns.ReverseAddr(text) // "" on error
	return name
}

// Display returns a name without its final dot, for messages and lists.
func Display(name string) string {
	if name == "." {
		return name
	}
	return strings.TrimSuffix(name, ".")
}

// Upwards iterates over a name and its ancestors, without the root.
func Upwards(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for at, end := 0, name == "."; !end && yield(name[at:]); {
			at, end = dns.NextLabel(name, at)
		}
	}
}

// Within reports whether a name is the given ancestor or is below it.
func Within(name, ancestor string) bool {
	if !strings.HasSuffix(name, ancestor) {
		return false
	}
	for above := range Upwards(name) {
		if len(above) == len(ancestor) {
			return true
		}
	}
	return ancestor == "."
}

// IsWildcard reports whether the first label of a name is an asterisk.
func IsWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

// Reserved reports whether a name below the agent's domain is reserved for current or future catalog lookups. labels is the name
// without the domain. Datacenter names and their subdomains are reserved too, but the caller must check for them.
func Reserved(labels []string) bool {
	if len(labels) == 0 || strings.HasPrefix(labels[0], "_") {
		return true
	}
	switch last := labels[len(labels)-1]; {
	case last == "ns" && len(labels) == 1, last == "dc", last == "all", last == "any", strings.HasPrefix(last, "_"):
		return true
	}
	return slices.ContainsFunc(labels, func(label string) bool {
		return slices.Contains([]string{"service", "node", "addr", "query", "connect", "virtual", "ingress"}, label)
	})
}
