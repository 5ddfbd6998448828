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
	for _, a := range allAddresses(address, tagged) {
		if _, err := netip.ParseAddr(a); a == "" || err == nil || isHostName(a) {
			continue
		}
		advice := "write only the address or the name"
		if host, port, err := net.SplitHostPort(a); err == nil && digits.MatchString(port) && !strings.Contains(host, "/") {
			advice = "write " + host + " as the address, and " + port + " as the port of the service"
		} else if onlyNumbers.MatchString(a) {
			advice = "write four numbers from 0 to 255, without leading zeros"
		}
		list.Addf("%s %.100q: the address %.100q is neither an IP address nor a host name, so DNS clients cannot reach it: %.200s",
			what, name, a, advice)
	}
	return list
}

// OwnNameWarnings warns about each address of a service that is one of the service's own names in the agent's DNS domains.
func OwnNameWarnings(name, address string, tagged map[string]catalog.ServiceAddress, domains []string) (list warning.List) {
	for _, a := range allAddresses(address, tagged) {
		if slices.ContainsFunc(domains, func(domain string) bool { return isOwnName(a, name, domain) }) {
			list.Addf("service %.64q: the address %.100q is the service's own name, so DNS leads to other instances, "+
				"even in another datacenter, or to none: write the address of this instance, or leave it out to use the node's", name, a)
		}
	}
	return list
}

// isOwnName reports whether host has the form [TAG.]SERVICE.service[.DATACENTER].DOMAIN.
func isOwnName(host, service, domain string) bool {
	dotted := func(name string) string { return "." + strings.ToLower(strings.Trim(name, ".")) }
	relative, inDomain := strings.CutSuffix(dotted(host), dotted(domain))
	if !inDomain {
		return false
	}
	own := dotted(service) + ".service"
	withoutDatacenter := relative[:max(strings.LastIndexByte(relative, '.'), 0)]
	return strings.HasSuffix(relative, own) || strings.HasSuffix(withoutDatacenter, own)
}

func allAddresses(address string, tagged map[string]catalog.ServiceAddress) []string {
	all := []string{address}
	for _, tag := range slices.Sorted(maps.Keys(tagged)) {
		all = append(all, tagged[tag].Address)
	}
	return slices.Compact(all)
}

var (
	digits      = regexp.MustCompile(`^[0-9]+$`)
	hostName    = regexp.MustCompile(`^([\w-]+\.)*[\w-]+\.?$`)
	onlyNumbers = regexp.MustCompile(`^[0-9.]+$`)
)

// isHostName reports whether s is a host name. A mistyped IPv4 address does not count as one.
func isHostName(s string) bool { return hostName.MatchString(s) && !onlyNumbers.MatchString(s) }
