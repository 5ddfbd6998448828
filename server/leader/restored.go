package leader

import (
	"context"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// isRestoredSelf reports whether a node with m's name and another ID is m's own machine, as a snapshot from before its new disk had it.
// After the first complete reconciliation since the restore, such a node is a predecessor instead.
func (r *Reconciler) isRestoredSelf(m Member, node *catalog.Node, check *catalog.Check) bool {
	restored := r.Restored()
	fromSnapshot := restored != r.reconciledRestore.Load() && check.ModifyIndex < restored
	return fromSnapshot && node.Address == m.Address && check.Status == catalog.Passing
}

// updateID gives a restored node the present ID of its member. Its services stay in the answers until the agent has compared them,
// like those of every other restored node (R5).
func (r *Reconciler) updateID(ctx context.Context, m Member, node *catalog.Node) error {
	next, alive := *node, *health(m.Name, catalog.Passing, aliveOutput)
	next.ID = m.ID
	out, err := rpc.Call(ctx, r.Caller, rpc.TxnApply, &rpc.TxnRequest{Ops: []kv.Op{
		{Check: &kv.CheckOp{Verb: kv.Delete, Check: alive}}, // the store lets no other ID have the name of a passing node
		{Node: &kv.NodeOp{Verb: kv.CAS, Node: next}},
		{Check: &kv.CheckOp{Verb: kv.Set, Check: alive}},
	}})
	if err == nil && len(out.Errors) == 0 {
		r.Log.Info("the restored snapshot has a member's former node ID, updating its node", zap.String("member", m.Name),
			zap.String("was", node.ID), zap.String("is", m.ID))
		r.AskToSync(m.Name)
	}
	r.recheckSoon(m.Name)
	return err
}
