// Package clocks compares a server's clock with those of the other servers.
package clocks

import (
	"context"
	"time"

	"consul.internal/mesh/ca"
	"consul.internal/rpc"
)

// peerTimeout bounds the request for one server's time.
const peerTimeout = time.Second

// Compare reports whether the clock of any peer agrees with this machine's, or no peer answers.
// Otherwise it also returns the time of a peer.
func Compare(ctx context.Context, peers []rpc.Caller) (other time.Time, agrees bool) {
	for _, peer := range peers {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		out, err := rpc.Call(ctx, peer, rpc.CARoots, &rpc.CARootsRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}})
		if cancel(); err != nil {
			continue
		}
		if other = out.Now; time.Since(other).Abs() <= ca.MaxSkew {
			return time.Time{}, true
		}
	}
	return other, other.IsZero()
}
