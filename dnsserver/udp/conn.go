package udp

import (
	"net"
	"net/netip"
	"time"
)

// datagramConn is the part of a net.UDPConn that a Socket uses.
type datagramConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteMsgUDPAddrPort(b, control []byte, to netip.AddrPort) (n, controlLen int, err error)
	SetReadDeadline(time.Time) error
	Close() error
}

// Adapt returns a Socket for a connection that is not the kernel's, and whose addresses are of the type *net.UDPAddr. Each of its
// batches has one datagram.
func Adapt(c net.PacketConn) *Socket { return &Socket{c: adapted{c}} }

type adapted struct{ net.PacketConn }

func (a adapted) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	n, addr, err := a.ReadFrom(b)
	from, _ := addr.(*net.UDPAddr) // nil after an error
	return n, from.AddrPort(), err
}

func (a adapted) WriteMsgUDPAddrPort(b, _ []byte, to netip.AddrPort) (n, controlLen int, err error) {
	n, err = a.WriteTo(b, net.UDPAddrFromAddrPort(to))
	return n, 0, err
}
