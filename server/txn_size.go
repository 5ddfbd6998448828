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

// checkOldCaller returns an error if the reply to ops would be longer than most bytes. Delete this when 0.8.0 is no longer supported.
func (s *Server) checkOldCaller(t *cpu.Turn, v *authz.Filter, ops []kv.Op, most int) error {
	const fieldBytes = 80 // the names and numbers in the encoding of a result
	left := most
	for e := range s.Store.State().Keys().ReadBy(ops) {
		if v.Allowed(acl.Key, e.Key, acl.Read) {
			left -= fieldBytes + len(e.Key) + len(e.Value) + len(e.Session)
		}
		if err := t.Rows(1); err != nil {
			return err
		}
		if left < 0 {
			return fault.Because(fault.TooLarge, fault.Newf(fault.Invalid, "nothing was changed, because an agent of an older release "+
				"accepts only results of up to %d MiB: read less in the transaction, or upgrade that agent", most>>20))
		}
	}
	return nil
}

// checkReadsOfWrite returns an error if the results of a transaction with writes could not reach its caller.
func (s *Server) checkReadsOfWrite(ctx context.Context, v *authz.Filter, in *rpc.TxnRequest, ops []kv.Op) error {
	if !hasVerb(ops, kv.Get, kv.GetOrEmpty, kv.GetTree) {
		return nil
	}
	_, err := cpu.Scan(ctx, 0, func(t *cpu.Turn) (none struct{}, err error) {
		if err = s.checkResults(ctx, t, v, ops, in.Room); err == nil && in.MaxReply > 0 {
			err = s.checkOldCaller(t, v, ops, in.MaxReply)
		}
		return none, err
	})
	return err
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
