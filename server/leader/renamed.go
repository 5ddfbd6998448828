package leader

import (
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// registeredOtherwise reports whether the catalog has a member's ID under another name. Registering the member would then delete
// that node with its services. The pool keeps the former name of a renamed agent alive for a while, and may lack the new one, so
// only a probe shows which name the agent has.
func (r *Reconciler) registeredOtherwise(ctx context.Context, m Member) (bool, error) {
	out, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: local(), Node: m.ID})
	if err != nil {
		return false, err
	}
	return out.Node != nil && out.Node.ID == m.ID && !catalog.EqualFold(out.Node.Name, m.Name), nil
}

// mayBeFormerName reports whether a live member that the catalog lacks may be the former name of an agent that has left since.
// That is so unless the member has only just joined, and no other member has its ID.
func (r *Reconciler) mayBeFormerName(m Member) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return m.ID != r.Self && r.mayBeFormer[m.Name]
}

// noteNames records what mayBeFormerName needs to know about the members of a reconciliation.
func (r *Reconciler) noteNames(members []Member) {
	names := make(map[string]int, len(members)) // by ID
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

// isFormerName reports whether a member that has left is still in the pool under a later name. A name that has failed may be the
// earlier one, so it counts only if the catalog has it.
func (r *Reconciler) isFormerName(ctx context.Context, m Member) bool {
	return slices.ContainsFunc(r.Members(), func(other Member) bool {
		if other.ID != m.ID || other.Status != Failed {
			return other.ID == m.ID && other.Status != Left
		}
		node, _, err := r.lookup(ctx, other.Name)
		return err != nil || node != nil && node.ID == m.ID
	})
}
