package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"

	"consul.internal/configs"
)

// checkBind returns an error unless -bind is missing or names one address of this machine.
func (s *setup) checkBind() error {
	if s.bind == "" {
		return nil
	}
	if addr := expand(s.bind); addr.IsValid() && !addr.IsUnspecified() {
		if l, err := net.Listen("tcp", netip.AddrPortFrom(addr, 0).String()); err == nil {
			return l.Close()
		}
	}
	return fmt.Errorf(`-bind=%s is not one address of this machine: "ip address" lists them`, s.bind)
}

// expand returns the address that a value of bind_addr selects, or the zero Addr.
func expand(bind string) netip.Addr {
	text, _ := configs.SystemHost().Expand(bind)
	addr, _ := netip.ParseAddr(text)
	return addr
}

func isLoopback(bind string) bool { return expand(bind).IsLoopback() }

// defaultBind chooses a private address, or else a public one.
func defaultBind() (string, error) {
	addr := cmp.Or(expand("{{ GetPrivateIP }}"), expand("{{ GetPublicIP }}"))
	if !addr.IsValid() {
		return "", errors.New("found no address at which other machines reach this one: give it with -bind")
	}
	return bindFor(addr), nil
}

// bindFor returns bind_addr for an address. It names the interface if it can, so that the agent follows a change by DHCP.
func bindFor(addr netip.Addr) string {
	interfaces, _ := configs.SystemHost().Interfaces() // the plain address works too
	for _, i := range interfaces {
		template := "{{ GetInterfaceIP `^" + regexp.QuoteMeta(i.Name) + "$` }}"
		if slices.Contains(i.Addrs, addr) && expand(template) == addr {
			return template
		}
	}
	return addr.String()
}

// bindOf returns bind_addr for a machine that has reached a server over c. A proxy on loopback reveals no useful address.
func bindOf(c net.Conn, server string) (string, error) {
	source, _ := netip.ParseAddrPort(c.LocalAddr().String())
	if source.Addr().IsLoopback() && c.RemoteAddr().String() != server {
		return defaultBind()
	}
	return bindFor(source.Addr()), nil
}
