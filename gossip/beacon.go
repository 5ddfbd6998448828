package gossip

import (
	"net"
	"net/netip"
	"slices"
)

// beaconPrefix is the prefix of a beacon.
// A beacon is a packet on the gossip port that bypasses the pool and its keys, so that it reaches an agent whose keys the sender lacks.
// Its content must therefore be public, and signed. No memberlist packet begins with the same byte.
const beaconPrefix = "consul-beacon "

// SendBeacon sends payload to the Deps.Beacon of the agent at a gossip address. The packet may be lost.
func (p *Pool) SendBeacon(to netip.AddrPort, payload []byte) {
	if p.usable() == nil {
		_, _ = p.transport.packets.WriteTo(slices.Concat([]byte(beaconPrefix), payload), net.UDPAddrFromAddrPort(to))
	}
}
