package rpc

import (
	"context"
	"net"
)

type connKey struct{}

// WithConn returns a copy of ctx that carries the connection on which a call, stream or session has arrived.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// ConnFrom returns the connection stored in ctx, or nil if the request originated in this process.
func ConnFrom(ctx context.Context) net.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return c
}
