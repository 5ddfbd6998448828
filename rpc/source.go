package rpc

import (
	"context"
	"net/netip"
)

type sourceKey struct{}

// WithSource returns a copy of ctx that carries the client's address.
func WithSource(ctx context.Context, addr netip.Addr) context.Context {
	return context.WithValue(ctx, sourceKey{}, addr)
}

// SourceFrom returns the client address stored in ctx. It returns the zero Addr for requests
// made by the agent itself.
func SourceFrom(ctx context.Context) netip.Addr {
	addr, _ := ctx.Value(sourceKey{}).(netip.Addr)
	return addr
}
