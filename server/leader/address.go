package leader

import (
	"context"
	"maps"
	"net/netip"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// updateAddress copies a member's gossip address to its catalog node, if the member answers at that address. Agents normally update
// their own node, but need node:write to do so. Without this fallback, the node would stay passing with an outdated address.
func (r *Reconciler) updateAddress(ctx context.Context, m Member, node *catalog.Node) error {
	was, err1 := netip.ParseAddr(node.Address)
	now, err2 := netip.ParseAddr(m.Address)
	if err1 != nil || err2 != nil || was.WithZone("") == now {
		return nil
	}
	if !r.Reachable(ctx, m) { // the catalog may be ahead of the pool
		r.recheckSoon(m.Name)
		return nil
	}
	if again, _ := r.aliveMember(m.Name); again.Address != m.Address {
		return nil // the address changed again during the probe; that event triggers another reconciliation
	}
	next := *node
	next.Address, next.TaggedAddresses = m.Address, maps.Clone(node.TaggedAddresses)
	for tag, address := range node.TaggedAddresses {
		switch {
		case address != node.Address:
		case was.Is4() == now.Is4():
			next.TaggedAddresses[tag] = m.Address
		default:
			delete(next.TaggedAddresses, tag)
		}
	}
	// The check-and-set fails if the agent has written its node meanwhile. That is fine, since the agent sets the address too.
	out, err := rpc.Call(ctx, r.Caller, rpc.TxnApply, &rpc.TxnRequest{Ops: []kv.Op{{Node: &kv.NodeOp{Verb: kv.CAS, Node: next}}}})
	if err == nil && len(out.Errors) == 0 {
		r.Log.Info("member has moved to another address, updating its node", zap.String("member", m.Name),
			zap.String("was", node.Address), zap.String("address", m.Address))
	}
	return err
}
