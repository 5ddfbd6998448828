package queryops

import (
	"cmp"
	"context"

	"consul.internal/internal/fault"
	"consul.internal/model/preview"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/store/state"
)

// Preview checks a change to a prepared query as a write would, and returns its effect.
func (s *Ops) Preview(ctx context.Context, by rpc.Target, v *authz.Filter, now *answers.Resolver, c *preview.Query) (*preview.Effect, error) {
	var scope answers.Scope
	in := &rpc.QueryApplyRequest{Target: by, Op: rpc.QueryCreate}
	if c.ID != "" || c.Put == nil {
		_, old := s.Store.State().Queries().Get(nil, c.ID)
		if old == nil {
			return nil, fault.Newf(fault.Invalid, `there is no prepared query with this ID: see "consul query list"`)
		}
		in.Op, scope.Queries = rpc.QueryUpdate, []*query.Query{old}
	}
	if c.Put == nil {
		in.Op = rpc.QueryDelete
		if err := s.authorizeChange(ctx, in, scope.Queries[0]); err != nil {
			return nil, err
		}
		return now.Compare(ctx, scope, func(tx *state.Txn) error { return state.QueryWriter{Txn: tx}.Delete(c.ID) })
	}
	q := c.Put.Clone()
	q.ID = cmp.Or(c.ID, preview.NewID)
	if err := s.authorizeChange(ctx, in, q); err != nil {
		return nil, err
	}
	if err := s.admit(ctx, in.Op, q); err != nil {
		return nil, err
	}
	scope.Queries = append(scope.Queries, q)
	e, err := now.Compare(ctx, scope, func(tx *state.Txn) error { return state.QueryWriter{Txn: tx}.Put(q, c.ID != "") })
	if err == nil && !(v.Listed(q) && v.QuotesService(q.Service.Service)) {
		e.Notes = append(e.Notes, "the preview leaves out the query's answer, which the token may not read")
	}
	return e, err
}
