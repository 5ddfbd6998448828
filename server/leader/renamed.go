package leader

import (
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// registeredOtherwise reports whether the catalog lists m's node ID under another name. Registering m would then delete that node
// and its services.
//
// After a rename, the pool lists the old name as alive for a while and may lack the new name. Only a probe shows which name is
// current.
func (r *Reconciler) registeredOtherwise(ctx context.Context, m Member) (bool, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.ID})
	if err != nil {
		return false, err
	}
	return out.Node != nil && out.Node.ID == m.ID && !catalog.EqualFold(out.Node.Name, m.Name), nil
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
