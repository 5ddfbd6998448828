package dnsserver

import (
	"context"
	"errors"
	"net"

	"consul.internal/dnsserver/udp"
)

// Network is a network other than the machine's, such as the one in memory on which tests run in fake time.
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	ListenPacket(ctx context.Context, addr string) (net.PacketConn, error)
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// listenOn opens the endpoint on a Network. It opens at most one UDP socket, because only the kernel can share a port.
func (e endpoint) listenOn(ctx context.Context, network Network) (*listener, error) {
	tcp, err := network.Listen(ctx, e.addr.String())
	if err != nil {
		return nil, e.bindError("TCP", err)
	}
	l := &listener{addr: tcp.Addr().(*net.TCPAddr).AddrPort(), tcp: tcp}
	if e.udp == 0 {
		return l, nil
	}
	packets, err := network.ListenPacket(ctx, l.addr.String())
	if err != nil {
		return nil, errors.Join(e.bindError("UDP", err), tcp.Close())
	}
	l.udp = []*udp.Socket{udp.Adapt(packets)}
	return l, nil
}
