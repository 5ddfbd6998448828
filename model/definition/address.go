package definition

import (
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// AddressWarnings warns about each address of a service or node that DNS would return as a CNAME record with an unresolvable target.
// The what argument is "service" or "node".
func AddressWarnings(what, name, address string, tagged map[string]catalog.ServiceAddress) (list warning.List) {
	all := []string{address}
	for _, tag := range slices.Sorted(maps.Keys(tagged)) {
		all = append(all, tagged[tag].Address)
	}
	for _, a := range slices.Compact(all) {
		if _, err := netip.ParseAddr(a); a == "" || err == nil || isHostName(a) {
			continue
		}
		advice := "write only the address or the name"
		if host, port, err := net.SplitHostPort(a); err == nil && digits.MatchString(port) && !strings.Contains(host, "/") {
			advice = "write " + host + " as the address, and " + port + " as the port of the service"
		}
		list.Addf("%s %.100q: the address %.100q is neither an IP address nor a host name, so DNS clients cannot reach it: %.200s",
			what, name, a, advice)
	}
	return list
}

var (
	digits      = regexp.MustCompile(`^[0-9]+$`)
	hostName    = regexp.MustCompile(`^([\w-]+\.)*[\w-]+\.?$`)
	onlyNumbers = regexp.MustCompile(`^[0-9.]+$`)
)

// isHostName reports whether s is a host name. A mistyped IPv4 address does not count as one.
func isHostName(s string) bool { return hostName.MatchString(s) && !onlyNumbers.MatchString(s) }
