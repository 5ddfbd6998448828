package announce

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"consul.internal/configs"
	"consul.internal/dnsserver/readiness"
)

const (
	// PriorityFile contains the number that keepalived adds to the machine's priority.
	PriorityFile = "/run/consul-address/priority"
	// Lifetime is how long the kernel keeps an address that is not renewed.
	// The addresses thus outlast a crash of this command, but expire when nothing watches the agent.
	Lifetime = 10 * time.Second

	readyInterface = configs.ReadyInterface
	staleInterface = configs.StaleInterface
)

// Owns reports whether an interface is one of the two that hold the addresses for BIRD or FRR.
func Owns(iface string) bool { return iface == readyInterface || iface == staleInterface }

// machine exposes the agent's state to the routing daemons.
type machine struct {
	vrrp bool
	file string

	priority int          // as last applied
	addrs    []netip.Addr // as last applied
}

func (m *machine) apply(state readiness.State, addrs []netip.Addr) error {
	priority, iface := 0, ""
	switch state {
	case readiness.Ready:
		priority, iface = 100, readyInterface
	case readiness.Stale:
		priority, iface = 50, staleInterface
	}
	var commands []string
	if priority < m.priority {
		commands = keepAccepting(m.addrs)
	}
	if !m.vrrp {
		commands = append(commands, moveTo(iface, addrs)...)
	}
	m.priority, m.addrs = priority, addrs
	if len(commands) > 0 {
		ip := exec.Command("ip", "-force", "-batch", "-")
		ip.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
		if out, err := ip.CombinedOutput(); err != nil {
			return fmt.Errorf("could not set the shared addresses, which needs iproute2 and CAP_NET_ADMIN: %w: %s", err, bytes.TrimSpace(out))
		}
	}
	if err := os.WriteFile(m.file, fmt.Appendln(nil, priority), 0o644); err != nil {
		return fmt.Errorf("could not write the priority: %w; create its directory, or set -priority-file", err)
	}
	return nil
}

// keepAccepting returns the "ip" commands that briefly copy the addresses to lo, if the machine has them.
// Queries that are still in flight when another machine takes over are then answered.
func keepAccepting(addrs []netip.Addr) (commands []string) {
	present, _ := configs.SystemHost().Addresses() // an error must not prevent the withdrawal
	for _, a := range addrs {
		if slices.Contains(present, a) {
			commands = append(commands, add(a, "lo", readiness.WithdrawTime))
		}
	}
	return commands
}

// moveTo returns the "ip" commands that leave the addresses on one of the two interfaces, or on none if iface is "".
// The interfaces carry no traffic. They are a veth pair, because some kernels lack the type dummy.
func moveTo(iface string, addrs []netip.Addr) (commands []string) {
	if _, err := net.InterfaceByName(readyInterface); err != nil {
		commands = append(commands, "link add "+readyInterface+" type veth peer name "+staleInterface)
	}
	var removals []string // they come last, so that the route has no gap
	for _, name := range []string{readyInterface, staleInterface} {
		commands = append(commands, "link set "+name+" arp off up")
		if name != iface {
			removals = append(removals, "address flush dev "+name)
			continue
		}
		for _, a := range addrs {
			commands = append(commands, add(a, name, Lifetime))
		}
	}
	return append(commands, removals...)
}

// add returns the "ip" command that adds or renews an address. The kernel does not choose the address as the source of
// outgoing traffic, because an IPv4 address has the scope host, and an IPv6 address is deprecated.
func add(a netip.Addr, iface string, lifetime time.Duration) string {
	options := "scope host"
	if a.Is6() {
		options = "nodad noprefixroute"
	}
	return fmt.Sprintf("address replace %s/%d dev %s valid_lft %d preferred_lft 0 %s", a, a.BitLen(), iface, lifetime/time.Second, options)
}
