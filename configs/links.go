package configs

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"consul.internal/gossip"
)

const (
	// defaultServerPort is used for federation.link entries that have no port.
	defaultServerPort = 8300
	// maxLinks is how many entries federation.link may have.
	maxLinks = 64
)

// withPortOr appends port to text, a host name or IP address, unless text already includes a port.
func withPortOr(text string, port int) string {
	if a, err := parseAddr(text); err == nil {
		return net.JoinHostPort(a.String(), strconv.Itoa(port))
	}
	if !strings.Contains(text, ":") {
		return net.JoinHostPort(text, strconv.Itoa(port))
	}
	return text
}

// links reads federation.link.
func (r *resolver) links(s *Settings) (hubs []string) {
	const key = "federation.link"
	for _, text := range r.f.Federation.Link {
		hub := withPortOr(strings.TrimSpace(text), defaultServerPort)
		if err := gossip.CheckHostPort(hub); err != nil || strings.Contains(text, "/") {
			r.errorf(key, "%s: %q is not the address of a server: write HOST or HOST:PORT, such as \"hub.example.com:8300\"", key, text)
		} else if !slices.Contains(hubs, hub) {
			hubs = append(hubs, hub)
		}
	}
	tls := s.TLS.InternalRPC
	switch {
	case len(hubs) == 0:
	case !s.Server.Enabled:
		r.warnf(key, "%s has no effect on a client agent, which reaches other datacenters through its servers", key)
		return nil
	case len(hubs) > maxLinks:
		r.errorf(key, "%s has %d entries; the maximum is %d: name a few servers of the hub, and the others are found", key, len(hubs), maxLinks)
	case s.Ports.SerfWAN <= 0:
		r.errorf(key, "%s needs the WAN pool: remove ports.serf_wan; that port need not be reachable", key)
	case s.Paths.IdentityDir == "" && (tls.CertFile == "" || (tls.CAFile == "" && tls.CAPath == "")):
		r.errorf(key, "%s needs TLS: set ca_file, cert_file and key_file in tls.defaults", key)
	case s.Addresses.ReachWAN != "":
		r.warnf("advertise_addr_wan", "the port or host name in advertise_addr_wan is not dialed, because this server has %s", key)
	}
	return hubs
}

// advertiseWAN parses advertise_addr_wan. If the value includes a port or is a host name, reach is the "host:port" at which remote
// datacenters dial this server's RPC port. Otherwise reach is "".
func (r *locator) advertiseWAN(serverPort int) (addr netip.Addr, reach string) {
	const key = "advertise_addr_wan"
	if !named4or6(r.f.AdvertiseWAN) {
		return netip.Addr{}, ""
	}
	text := r.expand(key, *r.f.AdvertiseWAN)
	reach = withPortOr(text, serverPort)
	_, notIP := parseAddr(text)
	err := gossip.CheckHostPort(reach)
	switch {
	case notIP == nil, unbraced(text), err != nil && (strings.Count(text, ":") != 1 || strings.ContainsAny(text, " /")):
		return r.advertise(key, &text), ""
	case err != nil:
		r.errorf(key, "%s: %q is invalid, because %v", key, text, err)
		return netip.Addr{}, ""
	}
	if len(reach) > gossip.MaxReach {
		r.errorf(key, "%s has %d characters with its port; the maximum is %d", key, len(reach), gossip.MaxReach)
	}
	host, _, _ := net.SplitHostPort(reach)
	addr, _ = parseAddr(host) // addr stays zero for a host name
	return addr, reach
}
