package leader

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// otherName returns the name under which the catalog lists m's node ID. It returns "" if that is m's own name, or if there is none.
//
// After a rename, the pool lists the old name as alive for a while and may lack the new name. Only a probe shows which name is
// current.
func (r *Reconciler) otherName(ctx context.Context, m Member) (string, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.ID})
	if err != nil || out.Node == nil || out.Node.ID != m.ID || catalog.EqualFold(out.Node.Name, m.Name) {
		return "", err
	}
	return out.Node.Name, nil
}

// rename moves a node with its services and checks from its former name to m's. The caller must have read the former name before
// m answered a gossip probe. The agent renames its node too, but only if it reaches the leader and may write both names.
func (r *Reconciler) rename(ctx context.Context, m Member, former string) error {
	if node, _, err := r.lookup(ctx, m.Name); err != nil || node != nil {
		return err // alive removes the other node first
	}
	r.Log.Info("member has a new name, moving its node", zap.String("member", m.Name), zap.String("was", former))
	defer r.AskToSync(m.Name) // the agent may no longer have all of the services
	return r.register(ctx, catalog.Registration{
		Node: m.node(), SkipNodeUpdate: true, Move: true, If: &catalog.NodeCondition{ID: m.ID, Name: former},
	})
}

// isRenamed reports whether a node that the pool lacks is in the pool under another name. met tells whether the pool has ever had
// the node's own name. If so, that name was pruned, and only a live member counts.
func isRenamed(node *catalog.Node, met bool, members []Member) bool {
	return node.ID != "" && slices.ContainsFunc(members, func(m Member) bool { return m.ID == node.ID && (!met || m.Status == Alive) })
}

// mayBeFormerName reports whether m may be a leftover: the old name of an agent that was renamed and then left. m is alive in the
// pool but missing from the catalog. The result is false if m has just joined and its ID is unique in the pool.
func (r *Reconciler) mayBeFormerName(m Member) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return m.ID != r.Self && r.mayBeFormer[m.Name]
}

// noteNames rebuilds r.mayBeFormer from the current members.
func (r *Reconciler) noteNames(members []Member) {
	names := make(map[string]int, len(members)) // number of names per node ID
	for _, m := range members {
		names[m.ID]++
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := make(map[string]bool, len(members))
	for _, m := range members {
		if m.Status == Alive {
			_, wasAlive := r.mayBeFormer[m.Name]
			now[m.Name] = wasAlive || names[m.ID] > 1
		}
	}
	r.mayBeFormer = now
}

// isFormerName reports whether the departed member m is still in the pool under a new name, with the same node ID. A failed member
// counts as the new name only if the catalog lists it, because it could also be an even older name.
func (r *Reconciler) isFormerName(ctx context.Context, m Member) bool {
	return slices.ContainsFunc(r.Members(), func(other Member) bool {
		if other.ID != m.ID || other.Status != Failed {
			return other.ID == m.ID && other.Status != Left
		}
		node, _, err := r.lookup(ctx, other.Name)
		return err != nil || (node != nil && node.ID == m.ID)
	})
}
