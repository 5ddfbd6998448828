package configs

import (
	"context"
	"net"
	"net/netip"
	"os"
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
	Mounts  func() []Mount // if it is nil, no directory counts as volatile
	Systemd checks.Systemd // for os_service checks
}

// SystemHost returns a Host backed by the operating system.
func SystemHost() Host {
	return Host{Hostname: os.Hostname, Interfaces: interfaces, Addrs: allAddrs, Expand: template.Parse, Lookup: lookup, Mounts: mounts}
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
	return holder(all, a).Name
}

// lookupTimeout bounds the lookup of a recursor's host name. The system resolver may point to
// this agent, which is not serving DNS yet.
const lookupTimeout = 2 * time.Second

func lookup(host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}
