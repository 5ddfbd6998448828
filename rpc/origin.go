package rpc

import "context"

// Origin says where a request began. It is forwarded with calls, for logs only: agents can
// claim any origin.
type Origin struct {
	Node    string // the first agent
	Address string // its HTTP client; optional
	Request string // method and path, without secrets; optional
}

type originKey struct{}

// WithOrigin returns a context with the origin of its requests.
func WithOrigin(ctx context.Context, o Origin) context.Context {
	const maxField = 256
	for _, field := range []*string{&o.Node, &o.Address, &o.Request} {
		*field = (*field)[:min(len(*field), maxField)]
	}
	return context.WithValue(ctx, originKey{}, o)
}

// OriginFrom returns the origin of a request, or the zero Origin.
func OriginFrom(ctx context.Context) Origin {
	o, _ := ctx.Value(originKey{}).(Origin)
	return o
}
