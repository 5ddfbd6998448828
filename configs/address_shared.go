package configs

import (
	"net/netip"
	"slices"
	"strings"
)

// isShared reports whether a is in dns_config.shared_addresses. Such an address comes and goes, and may lead to another machine.
func (r *locator) isShared(a netip.Addr) bool { return slices.Contains(r.f.DNS.Shared(), a) }

// withoutShared removes the shared addresses from the result of a template. If the template has chosen only a shared address, as
// GetInterfaceIP can, the first other address of that interface and family replaces it.
func (r *locator) withoutShared(result string) string {
	var shared netip.Addr
	var rest []string
	for field := range strings.FieldsSeq(result) {
		if a, err := parseAddr(field); err == nil && r.isShared(a) {
			shared = a
		} else {
			rest = append(rest, field)
		}
	}
	if !shared.IsValid() {
		return result
	}
	for _, n := range r.local() {
		own := !r.isShared(n.addr) && !n.addr.IsLoopback() && n.addr.Is4() == shared.Is4()
		if len(rest) == 0 && own && slices.Contains(r.local(), interfaceAddr{n.iface, shared}) {
			return n.addr.String()
		}
	}
	return strings.Join(rest, " ")
}
