package server

import (
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/authz"
)

// A short transaction can ask for all keys 128 times. Its results are therefore measured before they are collected, and before its
// writes take effect.

const (
	// resultBytes is about the memory of a result without its key and value, at an agent that holds it encoded and decoded.
	resultBytes = 512
	// hiddenResultBytes is the charge for a key that the server collects, and then drops for lack of rights.
	hiddenResultBytes = 256
)

// hasVerb reports whether a transaction has an operation on keys with one of the verbs.
func hasVerb(ops []kv.Op, verbs ...kv.Verb) bool {
	return slices.ContainsFunc(ops, func(op kv.Op) bool { return op.KV != nil && slices.Contains(verbs, op.KV.Verb) })
}

// checkResults returns an error if the keys that ops read need more memory than this server allows one reply, or than the caller's
// room. A room of 0 means any.
func (s *Server) checkResults(ctx context.Context, t *cpu.Turn, v *authz.Filter, ops []kv.Op, room int) error {
	limit, shown, hidden := memory.AccountOf(ctx).Largest(), 0, 0
	for e := range s.Store.State().Keys().ReadBy(ops) {
		if v.Allowed(acl.Key, e.Key, acl.Read) {
			shown += resultBytes + 2*(len(e.Key)+len(e.Value))
		} else {
			hidden += hiddenResultBytes
		}
		switch err := t.Rows(1); {
		case err != nil:
			return err
		case shown+hidden > limit:
			return fault.Because(fault.TooLarge, fault.Newf(fault.Invalid, "nothing was changed, because the results need more than "+
				"the %d MiB that this server allows one reply: read less in the transaction", limit>>20))
		case room > 0 && shown > room:
			return fault.Because(rpc.ResultsExceedRoom, fault.Newf(fault.Invalid, "nothing was changed, because the results need more than "+
				"the %d KiB that the agents on their way have for them: read less in the transaction", room>>10))
		}
	}
	return nil
}
