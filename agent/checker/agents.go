package checker

import (
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"consul.internal/model/catalog"
)

// agentsAge is how long Agents caches the list of gossip members.
const agentsAge = time.Second

// Agents tracks the addresses on which agents listen, so that extcheck.Guard can keep external checks from connecting to them.
type Agents struct {
	// Ports are the ports on which this agent listens. Other agents are assumed to use the same ports, because gossip reveals only
	// their gossip and server ports.
	Ports   []int
	Members func() []catalog.Member
	Own     func() ([]net.Addr, error) // the addresses of this machine, as net.InterfaceAddrs returns them

	mu    sync.Mutex
	read  time.Time
	hosts map[netip.Addr]bool
	told  map[netip.AddrPort]bool
}

// Has reports whether an agent listens at an address.
func (a *Agents) Has(to netip.AddrPort) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hosts == nil || time.Since(a.read) >= agentsAge {
		a.refresh()
	}
	for _, port := range a.Ports {
		if port == int(to.Port()) && a.hosts[to.Addr()] {
			return true
		}
	}
	return a.told[to]
}

func (a *Agents) refresh() {
	a.read, a.hosts, a.told = time.Now(), map[netip.Addr]bool{}, map[netip.AddrPort]bool{}
	for _, m := range a.Members() {
		addr, err := netip.ParseAddr(m.Addr)
		if err != nil {
			continue
		}
		addr = addr.Unmap()
		a.hosts[addr], a.told[netip.AddrPortFrom(addr, m.Port)] = true, true
		if port, err := strconv.ParseUint(m.Tags["port"], 10, 16); err == nil { // the server port
			a.told[netip.AddrPortFrom(addr, uint16(port))] = true
		}
	}
	own, _ := a.Own() // on error, Members still supplies this agent's advertised address
	for _, addr := range own {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			a.hosts[prefix.Addr().Unmap()] = true
		}
	}
}
