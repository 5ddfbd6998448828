package connect

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// statusTimeout bounds the wait for a server's CA status. It allows time for a request to Vault.
const statusTimeout = 4 * time.Second

// authorityStatus asks each server in the datacenter whether it can sign certificates.
func (h handlers) authorityStatus(ctx context.Context, token string) ([]ca.ServerStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	servers := h.Servers()
	slices.SortFunc(servers, func(a, b federation.Server) int { return cmp.Compare(a.Name, b.Name) })
	list, denied := make([]ca.ServerStatus, len(servers)), make([]error, len(servers))
	var wg sync.WaitGroup
	for i, sv := range servers {
		wg.Go(func() {
			err := h.To(sv.ID).Call(ctx, rpc.CAStatus.Name, &rpc.Target{Token: token}, &list[i])
			if fault.Of(err) == fault.Denied {
				denied[i] = err
			} else if err != nil {
				list[i].CannotSign = err.Error()
			}
			list[i].Server = sv.Name
		})
	}
	wg.Wait()
	return list, cmp.Or(denied...)
}
