// Package clientnet locates DNS clients by their addresses.
package clientnet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// Network specifies the location of the clients in an IP network. It is an element of dns_config.client_localities, and of the config entry
// client-networks.
type Network struct {
	CIDR       string `json:",omitempty" level:"8"` // in an agent's file, this is the key
	Datacenter string `json:",omitempty" level:"8" hcl:"datacenter" doc:"home datacenter, in which the clients' names are resolved"`
	Region     string `json:",omitempty" level:"8" hcl:"region" doc:"region"`
	Zone       string `json:",omitempty" level:"8" hcl:"zone" doc:"zone"`
	WAN        bool   `json:",omitempty" level:"8" hcl:"wan" doc:"answer with WAN addresses, also for the home datacenter"`
}

// maxNetworks limits a list of networks, because every agent keeps the whole list.
const maxNetworks = 4096

// Listed converts networks that are keyed by their CIDR to a sorted list.
func Listed(byCIDR map[string]Network) (list []Network) {
	for _, cidr := range slices.Sorted(maps.Keys(byCIDR)) {
		n := byCIDR[cidr]
		n.CIDR = cidr
		list = append(list, n)
	}
	return list
}

// Check returns an error if a list of networks is invalid.
func Check(list []Network) error {
	if len(list) > maxNetworks {
		return fmt.Errorf("%d networks are listed; the maximum is %d", len(list), maxNetworks)
	}
	homes := map[netip.Prefix]string{}
	for _, n := range list {
		p, err := netip.ParsePrefix(n.CIDR)
		home := catalog.Fold(n.Datacenter)
		other, twice := homes[p]
		switch {
		case err != nil || p.Addr().Is4In6():
			return fmt.Errorf("%.64q is not a network such as 10.1.0.0/16 or fd00:1::/48", n.CIDR)
		case p != p.Masked():
			return fmt.Errorf("%q has bits set after its prefix: write %s", n.CIDR, p.Masked())
		case n == Network{CIDR: n.CIDR}:
			return fmt.Errorf("%q needs a region, a zone, a datacenter or wan", n.CIDR)
		case strings.Trim(home, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "":
			return fmt.Errorf(`%q: %.64q is not the name of a datacenter; use letters, digits, "-" and "_"`, n.CIDR, n.Datacenter)
		case twice && other != home && other != "" && home != "":
			return fmt.Errorf("%q has two homes, %.64q and %.64q: if both sites use this range, leave it out here, "+
				"and list it in dns_config.client_localities of each site's agents", n.CIDR, other, home)
		case twice:
			return fmt.Errorf("%q is listed twice: keep one", n.CIDR)
		}
		homes[p] = home
	}
	return nil
}
