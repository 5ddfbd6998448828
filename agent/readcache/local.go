package readcache

import (
	"context"

	"consul.internal/rpc"
)

// Local is the Caller of a server. A server answers the cached reads of its own datacenter from its state, so they need no cache.
type Local struct {
	Next       rpc.Caller // gets the calls for the server's datacenter
	Remote     rpc.Caller // gets the calls for other datacenters
	Datacenter string
}

func (l *Local) Call(ctx context.Context, method string, in, out any) error {
	if dc := rpc.DatacenterOf(in); dc != "" && dc != l.Datacenter {
		return l.Remote.Call(ctx, method, in, out)
	}
	err := l.Next.Call(ctx, method, in, out)
	opts, meta := rpc.ReadOf(in), rpc.MetaOf(out)
	if err == nil && opts != nil && opts.Cached && meta != nil {
		meta.FromMemory, meta.Age = true, meta.LastContact
	}
	return err
}
