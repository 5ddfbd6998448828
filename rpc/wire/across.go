package wire

import (
	"context"
	"net"

	"consul.internal/model/condition"
	"consul.internal/rpc/mtu"
)

// across is the Network that a server uses with real TCP. It limits the packet size to the path MTU of the remote datacenter.
type across struct {
	tcp
	sizes *mtu.Dialer
}

func (a across) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return a.sizes.Dial(ctx, "", addr)
}

// useTCP makes the Mux use real sockets. Only a server gets an mtu.Dialer, because only servers dial other datacenters.
func (m *Mux) useTCP() {
	m.deps.Network = tcp{}
	if m.cfg.Addr != "" {
		m.sizes = mtu.New(net.Dialer{KeepAliveConfig: keepAlive()}, m.deps.Logger)
		m.deps.Network = across{sizes: m.sizes}
	}
}

// dialIn opens a raw connection, without TLS, to a server of the given datacenter; "" means the local datacenter.
func (m *Mux) dialIn(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	switch {
	case m.sizes == nil:
		return m.deps.Network.Dial(ctx, addr)
	case datacenter == "" || datacenter == m.deps.Datacenter:
		return tcp{}.Dial(ctx, addr)
	}
	return m.sizes.Dial(ctx, datacenter, addr)
}

// DialGossip opens a TCP connection for WAN gossip, with its packet size limited to the path MTU.
func (m *Mux) DialGossip(ctx context.Context, addr string) (net.Conn, error) {
	if m.sizes == nil {
		return m.deps.Network.Dial(ctx, addr)
	}
	return m.sizes.DialBrief(ctx, addr)
}

// PacketProblems returns the paths to other datacenters that drop large packets.
func (m *Mux) PacketProblems() []condition.FederationProblem { return m.sizes.Problems() }
