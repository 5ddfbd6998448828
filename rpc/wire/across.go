package wire

import (
	"context"
	"net"

	"consul.internal/model/condition"
	"consul.internal/rpc/mtu"
)

// across is the Network of a server with real TCP. It dials with packets that the path to another datacenter carries.
type across struct {
	tcp
	sizes *mtu.Dialer
}

func (a across) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return a.sizes.Dial(ctx, "", addr)
}

// useTCP makes the Mux use real sockets. Only servers dial other datacenters.
func (m *Mux) useTCP() {
	m.deps.Network = tcp{}
	if m.cfg.Addr != "" {
		m.sizes = mtu.New(net.Dialer{KeepAliveConfig: keepAlive()}, m.deps.Logger)
		m.deps.Network = across{sizes: m.sizes}
	}
}

// dialIn opens the bare connection to a server of the given datacenter; "" means the local one.
func (m *Mux) dialIn(ctx context.Context, datacenter, addr string) (net.Conn, error) {
	switch {
	case m.sizes == nil:
		return m.deps.Network.Dial(ctx, addr)
	case datacenter == "" || datacenter == m.deps.Datacenter:
		return tcp{}.Dial(ctx, addr)
	}
	return m.sizes.Dial(ctx, datacenter, addr)
}

// DialGossip opens a stream of the WAN pool, with packets that the path carries.
func (m *Mux) DialGossip(ctx context.Context, addr string) (net.Conn, error) {
	if m.sizes == nil {
		return m.deps.Network.Dial(ctx, addr)
	}
	return m.sizes.DialBrief(ctx, addr)
}

// PacketProblems returns the paths to other datacenters that drop large packets.
func (m *Mux) PacketProblems() []condition.FederationProblem { return m.sizes.Problems() }
