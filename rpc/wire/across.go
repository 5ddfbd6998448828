package wire

import (
	"context"
	"net"

	"consul.internal/model/condition"
	"consul.internal/rpc/mtu"
)

// across is the Network for real TCP. It limits the packet size to the path MTU.
type across struct {
	sizes *mtu.Dialer
}

func (a across) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return a.sizes.Dial(ctx, "", addr)
}

// useTCP makes the Mux use real sockets.
func (m *Mux) useTCP() {
	m.sizes = mtu.New(net.Dialer{KeepAliveConfig: keepAlive()}, m.deps.Logger)
	m.deps.Network = across{sizes: m.sizes}
}

// dialIn opens a raw connection, without TLS, to a server of the given datacenter; "" means the local datacenter.
func (m *Mux) dialIn(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	if m.sizes == nil || datacenter == m.deps.Datacenter {
		return m.deps.Network.Dial(ctx, addr)
	}
	return m.sizes.Dial(ctx, datacenter, addr)
}

// DialGossip opens a TCP connection for gossip, with its packet size limited to the path MTU.
func (m *Mux) DialGossip(ctx context.Context, addr string) (net.Conn, error) {
	if m.sizes == nil {
		return m.deps.Network.Dial(ctx, addr)
	}
	return m.sizes.DialBrief(ctx, addr)
}

// PacketProblems returns the paths that drop large packets.
func (m *Mux) PacketProblems() []condition.FederationProblem { return m.sizes.Problems() }
