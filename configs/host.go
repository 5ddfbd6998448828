package configs

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"consul.internal/checks"
	"github.com/hashicorp/go-sockaddr/template"
)

// Host provides the information about the local machine needed to resolve a configuration.
type Host struct {
	Hostname   func() (string, error)
	Interfaces func() ([]Interface, error)
	// Addrs returns the addresses of all interfaces in one call. If it is nil, the agent does not watch for address changes.
	Addrs   func() ([]netip.Addr, error)
	Expand  func(text string) (string, error) // evaluates go-sockaddr templates
	Lookup  func(host string) ([]netip.Addr, error)
	Systemd checks.Systemd // for os_service checks
}

// Interface is a network interface that is up.
type Interface struct {
	Name  string
	Addrs []netip.Addr
}

// SystemHost returns a Host backed by the operating system.
func SystemHost() Host {
	return Host{Hostname: os.Hostname, Interfaces: interfaces, Addrs: allAddrs, Expand: template.Parse, Lookup: lookup}
}

// Addresses returns the addresses of all interfaces, including those that are down.
func (h Host) Addresses() ([]netip.Addr, error) {
	if h.Addrs == nil {
		return nil, nil
	}
	return h.Addrs()
}

// InterfaceOf returns the name of the interface that has address a, or "". It ignores interfaces that are down.
func (h Host) InterfaceOf(a netip.Addr) string {
	all, _ := h.Interfaces() // on error the list is empty
	for _, i := range all {
		if slices.Contains(i.Addrs, a.WithZone("")) {
			return i.Name
		}
	}
	return ""
}

// lookupTimeout bounds the lookup of a recursor's host name. The system resolver may point to
// this agent, which is not serving DNS yet.
const lookupTimeout = 2 * time.Second

func lookup(host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

func interfaces() ([]Interface, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var out []Interface
	for _, i := range all {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			continue // the interface may be gone
		}
		out = append(out, Interface{Name: i.Name, Addrs: ipsOf(addrs)})
	}
	return out, nil
}

func allAddrs() ([]netip.Addr, error) {
	addrs, err := net.InterfaceAddrs()
	return ipsOf(addrs), err
}

func ipsOf(addrs []net.Addr) (out []netip.Addr) {
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, p.Addr().Unmap())
		}
	}
	return out
}
