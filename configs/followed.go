package configs

import (
	"maps"
	"net/netip"
	"net/url"
	"slices"

	"consul.internal/federation/bridge"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/catalog"
)

// maxFollowed limits the number of followed datacenters, because datacenters reached through
// the same address share a budget of concurrent requests.
const maxFollowed = 32

// followed resolves the federation.datacenter blocks.
func (r *resolver) followed(s *Settings) (out []bridge.Config) {
	const all = "federation.datacenter"
	blocks := r.f.Federation.Datacenters
	if len(blocks) > maxFollowed {
		r.errorf(all, "%s: %d datacenters are followed; the maximum is %d", all, len(blocks), maxFollowed)
	}
	users := map[string]int{} // number of datacenters using each address
	for _, name := range slices.Sorted(maps.Keys(blocks)) {
		cfg := bridge.Config{Source: blocks[name], Datacenter: name, Own: s.Node.Datacenter}
		key := all + "." + name
		at := r.first(key+".consul", key, all)
		if !nameFormat.MatchString(name) {
			r.errorf(r.first(key, all), "%s: %q is not a valid datacenter name: use lowercase letters, digits, - and _", all, name)
		}
		if len(cfg.Addresses) == 0 {
			r.errorf(at, "%s.consul is missing: list the HTTP API addresses of that datacenter's agents, "+
				"such as [\"https://10.0.0.9:8501\"]", key)
		}
		if (cfg.CertFile == "") != (cfg.KeyFile == "") {
			r.errorf(r.first(key+".cert_file", key+".key_file", at), "%s: set both cert_file and key_file", key)
		}
		if !catalog.Printable(cfg.Token) {
			r.errorf(r.first(key+".token", at), "%s.token contains a newline or another control character: remove it", key)
		}
		cfg.Addresses = nil
		for _, text := range blocks[name].Addresses {
			addr, err := consulhttp.ParseAddress(text)
			switch {
			case err != nil:
				r.errorf(at, "%s.consul: %v", key, err)
			case s.Server.Enabled && isOwnAPI(s, addr):
				r.errorf(at, "%s.consul: %s is this agent: use the address of an agent in the other cluster", key, addr)
			case !slices.Contains(cfg.Addresses, addr):
				cfg.Addresses = append(cfg.Addresses, addr)
				users[addr]++
			}
		}
		out = append(out, cfg)
	}
	if len(out) > 0 && !s.Server.Enabled {
		r.warnf(all, "%s has no effect on a client agent, which gets these names from its servers: move the block there", all)
		return nil
	}
	for i := range out {
		for _, addr := range out[i].Addresses {
			out[i].Sharing = max(out[i].Sharing, users[addr])
		}
	}
	return out
}

// isOwnAPI reports whether the URL addr is known to point to this agent's own HTTP API.
func isOwnAPI(s *Settings, addr string) bool {
	u, err := url.Parse(addr)
	if err != nil {
		return false
	}
	to, err := netip.ParseAddrPort(u.Host)
	return err == nil && slices.ContainsFunc(slices.Concat(s.Addresses.HTTP, s.Addresses.HTTPS, s.Addresses.Steered), func(own netip.AddrPort) bool {
		onAllAddresses := own.Port() == to.Port() && own.Addr().IsUnspecified()
		thisMachine := to.Addr().IsLoopback() || to.Addr() == s.Addresses.AdvertiseLAN
		return own == to || (onAllAddresses && thisMachine)
	})
}
