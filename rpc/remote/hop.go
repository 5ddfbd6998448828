package remote

import (
	"context"
	"net"
	"strconv"

	"consul.internal/rpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// hopHeader carries the number of servers that a call has visited, including the receiver.
const hopHeader = "consul-hop"

// datacenterHeader carries a stream's target datacenter.
const datacenterHeader = "consul-datacenter"

// originHeader carries the three fields of rpc.Origin. The "-bin" suffix allows arbitrary bytes.
const originHeader = "consul-origin-bin"

// MaxHop is the hop count at which a server must not forward a call any further. The usual path has up to four hops: a server in
// the client's datacenter, a relay, a server in the remote datacenter, and that datacenter's leader. Additional relays are counted
// only to break forwarding loops.
const MaxHop = 4

type hopKey struct{}

// WithHop returns a context that marks calls as the n-th hop.
func WithHop(ctx context.Context, n int) context.Context {
	return context.WithValue(ctx, hopKey{}, n)
}

// Hop returns the number of servers that a call has visited. It is 0 in the originating process.
func Hop(ctx context.Context) int {
	n, _ := ctx.Value(hopKey{}).(int)
	return n
}

// outgoing copies the hop count, datacenter and origin from ctx into the outgoing gRPC metadata.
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

// incoming returns a context carrying a call's header values and client address. An invalid hop
// count is treated as MaxHop, to prevent forwarding loops.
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
