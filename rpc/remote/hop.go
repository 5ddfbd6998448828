package remote

import (
	"context"
	"net"
	"strconv"

	"consul.internal/rpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// hopHeader has the number of servers that a call has passed, including the receiver.
const hopHeader = "consul-hop"

// datacenterHeader has the datacenter of a stream.
const datacenterHeader = "consul-datacenter"

// originHeader has the three fields of rpc.Origin. The suffix permits any bytes.
const originHeader = "consul-origin-bin"

// MaxHop is the number of the last hop: its server must not forward the call. The
// longest path is a server of the client's datacenter, a relay, a server of the remote
// datacenter, and the leader there.
const MaxHop = 4

type hopKey struct{}

// WithHop returns a context that marks calls as the n-th hop.
func WithHop(ctx context.Context, n int) context.Context {
	return context.WithValue(ctx, hopKey{}, n)
}

// Hop returns the number of servers that a call has passed: 0 in the process that
// started it.
func Hop(ctx context.Context) int {
	n, _ := ctx.Value(hopKey{}).(int)
	return n
}

// outgoing adds the headers of a call.
func outgoing(ctx context.Context) context.Context {
	ctx = metadata.AppendToOutgoingContext(ctx, hopHeader, strconv.Itoa(max(Hop(ctx), 1)))
	if dc := rpc.DatacenterFrom(ctx); dc != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, datacenterHeader, dc)
	}
	if o := rpc.OriginFrom(ctx); o.Node != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, originHeader, o.Node, originHeader, o.Address, originHeader, o.Request)
	}
	return ctx
}

// incoming returns a context with the values of a call's headers and the client's
// address. An invalid hop counts as the last one, so that the call cannot be forwarded
// in a loop.
func incoming(ctx context.Context) context.Context {
	if p, ok := peer.FromContext(ctx); ok {
		if at, ok := p.Addr.(*net.TCPAddr); ok {
			ctx = rpc.WithSource(ctx, at.AddrPort().Addr().Unmap())
		}
	}
	if dc := metadata.ValueFromIncomingContext(ctx, datacenterHeader); len(dc) > 0 {
		ctx = rpc.ToDatacenter(ctx, dc[0])
	}
	if o := metadata.ValueFromIncomingContext(ctx, originHeader); len(o) >= 3 {
		ctx = rpc.WithOrigin(ctx, rpc.Origin{Node: o[0], Address: o[1], Request: o[2]})
	}
	values := metadata.ValueFromIncomingContext(ctx, hopHeader)
	if len(values) == 0 {
		return WithHop(ctx, 1)
	}
	n, err := strconv.Atoi(values[0])
	if err != nil || n < 1 || n > MaxHop {
		n = MaxHop
	}
	return WithHop(ctx, n)
}
