package dnsserver

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"consul.internal/dnsserver/fastpath"
	"consul.internal/dnsserver/udp"
)

// MachinePort is the port to which "consul resolver on" has pointed resolv.conf. The machine's programs asked its name servers before,
// so they keep getting those servers' reverse names there. Kerberos and NFS depend on these names.
type MachinePort struct {
	Addr netip.AddrPort // one of Config.Addrs; zero if resolv.conf does not name the agent
	// Extra is set if the operator has not configured Addr. The server then runs without it if it cannot be opened.
	Extra bool
}

// machinePort is the state of the MachinePort. It does not change after Open.
type machinePort struct {
	listener       // zero if the port is not open
	err      error // why an extra port could not be opened
}

// MachinePortError returns why the server runs without its MachinePort, or nil.
func (s *Server) MachinePortError() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.machine.err
}

// hasUDP reports whether a query on the socket c comes from a program of this machine, and has arrived at the port.
func (p *machinePort) hasUDP(c replyWriter, from netip.Addr) bool {
	socket, _ := c.(*udp.Socket)
	return slices.Contains(p.udp, socket) && from.IsLoopback()
}

// hasTCP is hasUDP for a connection.
func (p *machinePort) hasTCP(c net.Conn, from netip.Addr) bool {
	if p.tcp == nil || !from.IsLoopback() {
		return false
	}
	local, _ := c.LocalAddr().(*net.TCPAddr)
	at, own := local.AddrPort(), p.addr.Addr().Unmap()
	return at.Port() == p.addr.Port() && (own.IsUnspecified() || own == at.Addr().Unmap())
}

// needsSlowPath reports whether the packed answer for q may be wrong for the client, because the recursors come first.
func (c client) needsSlowPath(q *fastpath.Query) bool {
	return c.program && bytes.HasSuffix(q.Name(), []byte("\x04arpa\x00"))
}
