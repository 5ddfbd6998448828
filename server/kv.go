package server

import (
	"context"
	"errors"

	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
)

func handleKeys(s *Server) {
	backend.Handle(s.Backend, rpc.KeyApply, s.keyApply)
	backend.Handle(s.Backend, rpc.KeyGet, s.keyGet)
	backend.Handle(s.Backend, rpc.KeyList, s.keyList)
	backend.Handle(s.Backend, rpc.KeyNames, s.keyNames)
	backend.Handle(s.Backend, rpc.TxnApply, s.txnApply)
	backend.Handle(s.Backend, rpc.TxnRead, s.txnRead)
	backend.Handle(s.Backend, rpc.SessionCreate, s.sessionCreate)
	backend.Handle(s.Backend, rpc.SessionDestroy, s.sessionDestroy)
	backend.Handle(s.Backend, rpc.SessionRenew, s.sessionRenew)
	backend.Handle(s.Backend, rpc.SessionGet, s.sessionGet)
	backend.Handle(s.Backend, rpc.SessionList, s.sessionList)
	backend.Handle(s.Backend, rpc.EventFire, s.eventFire)
}

// withWriteTimeout returns a context that times out after RPCHoldTimeout.
func (s *Server) withWriteTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.Config.RPCHoldTimeout)
}

func (s *Server) keyApply(ctx context.Context, in *rpc.KeyApplyRequest) (*rpc.KeyApplyReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if failed := kv.ValidateOps([]kv.Op{{KV: &in.KeyOp}}); len(failed) > 0 {
		return nil, fault.Newf(fault.Invalid, "%s", failed[0].What)
	}
	if !in.Verb.Changes() {
		return nil, fault.Newf(fault.Invalid, "Invalid KV operation: %s; only operations that change a key can be applied", in.Verb)
	}
	v, err := s.ChangeAuthorizer(ctx, in.Target)
	if err == nil {
		err = v.Key(&in.KeyOp)
	}
	if err != nil {
		return nil, err
	}
	if in.Verb == kv.DeleteTree && s.Store.IsLeader() {
		// Continue when the client disconnects, so that the tree is not half deleted.
		return &rpc.KeyApplyReply{Done: true}, s.Store.DeleteTree(deadline.Detach(ctx), in.Key, s.withWriteTimeout)
	}
	ctx, cancel := s.withWriteTimeout(ctx)
	defer cancel()
	done, err := s.Store.ChangeKey(ctx, &in.KeyOp)
	if err != nil {
		return nil, err
	}
	return &rpc.KeyApplyReply{Done: done}, nil
}

func (s *Server) keyGet(ctx context.Context, in *rpc.KeyGetRequest) (*rpc.EntriesReply, error) {
	out := new(rpc.EntriesReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, e := s.Store.State().Keys().Get(ws, in.Key)
		if err := v.Need(acl.Key, in.Key, acl.Read); err != nil {
			return 0, err
		}
		out.Entries = nil
		if e != nil {
			out.Entries = []*kv.Entry{e}
		}
		return index, nil
	})
	return out, err
}

func (s *Server) keyList(ctx context.Context, in *rpc.KeyListRequest) (*rpc.EntriesReply, error) {
	out := new(rpc.EntriesReply)
	rows := func(r state.Rows) int { return r.Keys(in.Prefix) }
	err := s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		if err := s.NewChangeAuthorizer(v).List(in.Prefix); err != nil {
			return 0, err
		}
		index, out.Entries = s.Store.State().Keys().List(ws, in.Prefix)
		out.Entries = authz.Readable(v, out.Entries, func(e *kv.Entry) bool { return v.MayRead(acl.Key, e.Key) })
		return index, nil
	})
	return out, err
}

func (s *Server) keyNames(ctx context.Context, in *rpc.KeyListRequest) (*rpc.KeyNamesReply, error) {
	out := new(rpc.KeyNamesReply)
	rows := func(r state.Rows) int { return r.Keys(in.Prefix) }
	err := s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		if err := s.NewChangeAuthorizer(v).List(in.Prefix); err != nil {
			return 0, err
		}
		all := s.Store.State().Keys()
		if v.Under(acl.Key, in.Prefix, acl.Read) {
			index, out.Names = all.Names(ws, in.Prefix, in.Separator)
			return index, nil
		}
		index, entries := all.List(ws, in.Prefix)
		out.Names = nil
		for _, e := range authz.Readable(v, entries, func(e *kv.Entry) bool { return v.MayRead(acl.Key, e.Key) }) {
			out.Names = kv.AddName(out.Names, e.Key, in.Prefix, in.Separator)
		}
		return index, nil
	})
	return out, err
}

// prepareTxn enforces the limit on operations and sets the datacenter on node operations.
func (s *Server) prepareTxn(ops []kv.Op) error {
	if len(ops) > kv.MaxOps {
		return fault.Newf(fault.Invalid, "Transaction contains too many operations (%d > %d)", len(ops), kv.MaxOps)
	}
	for i := range ops {
		if n := ops[i].Node; n != nil {
			n.Node.Datacenter = s.Config.Datacenter
		}
	}
	return nil
}

func (s *Server) txnApply(ctx context.Context, in *rpc.TxnRequest) (*rpc.TxnReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.prepareTxn(in.Ops); err != nil {
		return nil, err
	}
	v, err := s.ChangeAuthorizer(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	ops, failed := v.Ops(in.Ops)
	if len(failed) > 0 || len(kv.ValidateOps(ops)) > 0 {
		// A transaction that cannot succeed is not written to the log. Try collects all its errors.
		return &rpc.TxnReply{Errors: s.Store.State().Keys().Try(ops, failed)}, nil
	}
	if err := s.checkReadsOfWrite(ctx, v.Filter, in, ops); err != nil {
		return nil, err
	}
	ctx, cancel := s.withWriteTimeout(ctx)
	defer cancel()
	results, err := s.Store.Transact(ctx, ops)
	if failed, ok := errors.AsType[kv.TxnError](err); ok {
		return &rpc.TxnReply{Errors: failed}, nil
	}
	return &rpc.TxnReply{Results: v.Results(results)}, err
}

func (s *Server) txnRead(ctx context.Context, in *rpc.TxnReadRequest) (*rpc.TxnReply, error) {
	if err := s.prepareTxn(in.Ops); err != nil {
		return nil, err
	}
	for i := range in.Ops {
		if in.Ops[i].Changes() {
			return nil, fault.Newf(fault.Invalid,
				"operation %d of the transaction is a write, which a read-only transaction may not contain", i)
		}
	}
	in.MinIndex = 0 // transactions never block
	out := new(rpc.TxnReply)
	rows := func(r state.Rows) (n int) {
		for _, op := range in.Ops {
			if op.KV != nil && op.KV.Verb == kv.GetTree && n < cpu.Long/cpu.Record {
				n += r.Keys(op.KV.Key)
			}
		}
		return n
	}
	err := s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(_ memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		ops, failed := s.NewChangeAuthorizer(v).Ops(in.Ops)
		if len(failed) > 0 {
			out.Errors = s.Store.State().Keys().Try(ops, failed)
			return 0, nil
		}
		if hasVerb(ops, kv.GetTree) {
			if err := s.checkResults(ctx, v.Turn, v, ops, 0); err != nil {
				return 0, err
			}
		}
		out.Results, err = s.Store.State().Keys().Read(ops)
		out.Results = v.Results(out.Results)
		if failed, ok := errors.AsType[kv.TxnError](err); ok {
			out.Errors, err = failed, nil
		}
		return 0, err
	})
	if len(kv.ValidateOps(in.Ops)) > 0 {
		out.ReadMeta = rpc.ReadMeta{} // clients expect validation errors to come without read metadata
	}
	return out, err
}
