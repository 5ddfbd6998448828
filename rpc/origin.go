package rpc

import "context"

// Origin describes where a request came from. It is forwarded with calls but used only for
// logging, since an agent can claim any origin.
type Origin struct {
	Node    string // the agent that first received the request
	Address string // address of the HTTP client; optional
	Request string // method and path, without secrets; optional
}

type originKey struct{}

// WithOrigin returns a copy of ctx that carries o. Overlong fields are truncated.
func WithOrigin(ctx context.Context, o Origin) context.Context {
	const maxField = 256
	for _, field := range []*string{&o.Node, &o.Address, &o.Request} {
		*field = (*field)[:min(len(*field), maxField)]
	}
	return context.WithValue(ctx, originKey{}, o)
}

// OriginFrom returns the Origin stored in ctx, or the zero Origin.
func OriginFrom(ctx context.Context) Origin {
	o, _ := ctx.Value(originKey{}).(Origin)
	return o
}
