package federation

import (
	"context"
	"maps"
	"slices"

	"consul.internal/rpc"
)

// ServiceNames returns a datacenter's service names and their index. It blocks until the index exceeds after, or the wait times
// out.
func (r *Router) ServiceNames(ctx context.Context, datacenter, token string, after uint64) ([]string, uint64, error) {
	out, err := rpc.Call(ctx, r, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: rpc.ReadOptions{
		Target: rpc.Target{Datacenter: datacenter, Token: token}, Consistency: rpc.Stale, MinIndex: after,
	}})
	if err != nil {
		return nil, 0, err
	}
	return slices.Collect(maps.Keys(out.Services)), out.Index, nil
}
