package setup

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"

	"consul.internal/configs"
	"consul.internal/internal/durable"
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
	return fmt.Errorf(`-bind=%s must be exactly one of this machine's addresses: "ip address" lists them`, s.bind)
}

// expand returns the address that a value of bind_addr selects, or the zero Addr.
func expand(bind string) netip.Addr {
	host := configs.SystemHost()
	text, _ := host.Expand(bind)
	addr, _ := netip.ParseAddr(text)
	interfaces, _ := host.Interfaces() // only a temporary address needs them
	return configs.Lasting(interfaces, addr)
}

func isLoopback(bind string) bool { return expand(bind).IsLoopback() }

// chooseBind sets the address of a machine that has reached no server.
func (s *setup) chooseBind() error {
	interfaces, err := configs.SystemHost().Interfaces()
	if err != nil {
		return fmt.Errorf("could not list this machine's addresses (%w): give one with -bind", err)
	}
	addr, err := chooseAddress(interfaces)
	if err != nil {
		return err
	}
	s.bindTo(interfaces, addr, expand)
	return nil
}

// candidate is an address at which other machines may reach this one.
type candidate struct {
	addr    netip.Addr
	iface   string
	primary bool // it is the first of its family on an interface with a default route
}

func (c candidate) String() string { return fmt.Sprintf("%s (%s)", c.addr, c.iface) }

// rank is lowest for the preferred addresses: private before public, and then IPv4 before IPv6.
func (c candidate) rank() (rank int) {
	if !configs.IsPrivate(c.addr) {
		rank += 2
	}
	if c.addr.Is6() {
		rank++
	}
	return rank
}

// chooseAddress returns the address with the best rank. If several share that rank, it returns the only primary address among them.
func chooseAddress(interfaces []configs.Interface) (netip.Addr, error) {
	var all []candidate
	for _, i := range slices.DeleteFunc(slices.Clone(interfaces), configs.Interface.ForGuests) {
		stable := i.Stable()
		for n, addr := range stable {
			first := slices.IndexFunc(stable, func(a netip.Addr) bool { return a.Is4() == addr.Is4() })
			all = append(all, candidate{addr: addr, iface: i.Name, primary: i.DefaultRoute && n == first})
		}
	}
	if len(all) == 0 {
		return netip.Addr{}, errors.New("found no address that other machines can reach: specify one with -bind")
	}
	best := slices.MinFunc(all, func(a, b candidate) int { return a.rank() - b.rank() })
	found := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return c.rank() != best.rank() })
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(c candidate) bool { return !c.primary })
	}
	if len(found) != 1 {
		return netip.Addr{}, fmt.Errorf("this machine has the addresses %v: use -bind to choose the one that other machines can reach", all)
	}
	return found[0].addr, nil
}

// bindTo sets bind_addr for an address. It uses the interface's name if possible, so that the agent adapts when DHCP changes the address.
func (s *setup) bindTo(interfaces []configs.Interface, addr netip.Addr, expand func(string) netip.Addr) {
	s.bind = addr.String()
	for _, i := range interfaces {
		if !slices.Contains(i.Addrs, addr) {
			continue
		}
		template := configs.InterfaceTemplate(i.Name)
		if given := expand(template); given == addr {
			s.bind = template
		} else if given.IsValid() && slices.Contains(i.Stable(), addr) {
			s.bind, s.firstAddress = template, addr
		}
	}
}

// saveFirstAddress makes the agent start at the chosen address, even if its template would select a different address of the interface.
func (s *setup) saveFirstAddress() error {
	if !s.firstAddress.IsValid() {
		return nil
	}
	if err := s.createData(); err != nil {
		return err
	}
	name, text := configs.FirstChoice(s.bind, s.firstAddress)
	return durable.WriteAs(filepath.Join(s.dataDir, name), bytes.NewReader(text), 0o600, s.uid, s.gid)
}

// bindLike sets the address of a machine that has reached a server over c. A proxy on loopback reveals no useful address.
func (s *setup) bindLike(c net.Conn, server string) error {
	source, _ := netip.ParseAddrPort(c.LocalAddr().String())
	interfaces, _ := configs.SystemHost().Interfaces() // the plain address works too
	addr := configs.Lasting(interfaces, source.Addr())
	if (addr.IsLoopback() && c.RemoteAddr().String() != server) || configs.IsOurs(interfaces, addr) {
		return s.chooseBind()
	}
	s.bindTo(interfaces, addr, expand)
	return nil
}
