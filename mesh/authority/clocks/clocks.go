// Package clocks compares a server's clock with those of the other servers.
package clocks

import (
	"context"
	"time"

	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// peerTimeout bounds the request for one server's time.
const peerTimeout = time.Second

// Compare reports whether the local clock agrees with at least one peer's. It also reports true
// if no peer responds. On disagreement, other is the time reported by one of the peers.
func Compare(ctx context.Context, peers []rpc.Caller) (other time.Time, agrees bool) {
	for _, peer := range peers {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		out, err := rpc.Call(ctx, peer, rpc.CARoots, &rpc.CARootsRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}})
		cancel()
		if err != nil {
			continue
		}
		if other = out.Now; time.Since(other).Abs() <= ca.MaxSkew {
			return time.Time{}, true
		}
	}
	return other, other.IsZero()
}
