package configs

import (
	"net/netip"
	"slices"
)

// steered sets the addresses of the steered port. The port carries the whole API, so by default it is exactly as open as plain HTTP.
// If plain HTTP is off, the port has the addresses and the TLS settings of HTTPS.
func (r *locator) steered(a *Addresses, p Ports) {
	const portKey, addressKey = "ports.http_steered", "addresses.http_steered"
	own := value(r.f.Addresses.Steered) != ""
	if p.HTTPSteered <= 0 {
		if own {
			r.warnf(addressKey, "%s has no effect, because the steered port is off: set %s", addressKey, portKey)
		}
		return
	}
	ordinary, secure := a.HTTP, p.HTTP <= 0
	if secure {
		ordinary = a.HTTPS
	}
	var inherited []netip.Addr
	for _, at := range ordinary {
		inherited = append(inherited, at.Addr())
	}
	a.Steered = withPort(r.orClient(addressKey, r.f.Addresses.Steered, inherited, &a.SteeredSockets), p.HTTPSteered)
	switch {
	case secure && p.HTTPS <= 0:
		r.errorf(portKey, "%s would open the whole HTTP API, which is off: also set ports.http or ports.https", portKey)
	case !own && len(ordinary) == 0 && len(a.HTTPSockets) > 0:
		r.errorf(portKey, "%s needs an address of its own, because addresses.http is a Unix socket: set %s", portKey, addressKey)
	case secure && len(a.SteeredSockets) > 0:
		r.errorf(addressKey, "%s must be an IP address, because the steered port uses TLS while ports.http is off", addressKey)
	case slices.ContainsFunc(a.SteeredSockets, func(path string) bool { return slices.Contains(a.HTTPSockets, path) }):
		r.errorf(addressKey, "%s has the socket of addresses.http: choose another path", addressKey)
	case own:
		r.listenable(addressKey, a.Steered)
	}
	for _, at := range a.Steered {
		covers := func(o netip.Addr) bool { return o == at.Addr() || o.IsUnspecified() || at.Addr().IsLoopback() }
		if !secure && !slices.ContainsFunc(inherited, covers) {
			r.warnf(addressKey, "%s opens the whole HTTP API without encryption at %s, which reaches further than addresses.http: "+
				"run the proxy beside an agent and remove this key, or restrict the port with a firewall", addressKey, at)
		}
	}
}
