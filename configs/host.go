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
	Expand     func(text string) (string, error) // evaluates go-sockaddr templates
	Lookup     func(host string) ([]netip.Addr, error)
	Systemd    checks.Systemd // for os_service checks
}

// Interface is a network interface that is up.
type Interface struct {
	Name  string
	Addrs []netip.Addr
}

// SystemHost returns a Host backed by the operating system.
func SystemHost() Host {
	return Host{Hostname: os.Hostname, Interfaces: interfaces, Expand: template.Parse, Lookup: lookup}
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
		one := Interface{Name: i.Name}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				one.Addrs = append(one.Addrs, p.Addr().Unmap())
			}
		}
		out = append(out, one)
	}
	return out, nil
}
