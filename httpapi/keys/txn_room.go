package keys

import (
	"context"
	"errors"

	"consul.internal/internal/memory"
	"consul.internal/rpc"
)

// apply performs a transaction with writes. Such a call cannot be repeated once it has taken effect, so the agent reserves the memory
// for its results first. It asks for more as long as the leader refuses the transaction for its results.
func (s txnAPI) apply(ctx context.Context, in rpc.TxnRequest) (*rpc.TxnReply, error) {
	const growth = 8
	replies := s.Memory.OrDefault()
	limit := replies.Share(ctx).Largest()
	for in.Room = 2 * memory.Small; ; {
		out, err := rpc.Call(ctx, s.Caller, rpc.TxnApply, new(in))
		switch {
		case !errors.Is(err, rpc.ResultsExceedRoom):
			return out, err
		case in.Room >= limit:
			return nil, replies.Refuse("nothing was changed, because the results need more than the %d MiB that this agent allows one reply, "+
				"or more than a server on their way allows: read less in the transaction, or allow the agents more memory", limit>>20)
		}
		in.Room = min(growth*in.Room, limit)
		if err := memory.AccountOf(ctx).Await(ctx, in.Room, in.Room/2); err != nil {
			return nil, err
		}
	}
}
