package bridge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

const (
	// oldSuffix is appended to an imported node's name if a local node has the same name.
	oldSuffix = "-old"
	// batchOps is the number of operations at which a transaction is considered full. A transaction
	// of this size delays other writes by a few milliseconds.
	batchOps = 128
	// groupBytes is the approximate limit on the JSON size of one node's operations in a transaction. The raft log accepts 4 MiB.
	groupBytes = 1 << 20
)

// importPass brings the imported entries in line with the source. It returns how long to wait
// before the next pass if nothing changes.
func (b *Bridge) importPass(ctx context.Context) time.Duration {
	const object = "import"
	source, have := b.follower.snapshot(), index(b.deps.Into.Nodes())
	complete, err := reconcile(ctx, b.deps.Into, have, b.wanted(source, have))
	if err != nil && ctx.Err() == nil {
		b.problems.set(object, fmt.Errorf("could not write the followed datacenter's entries to the catalog; retrying: %w", err))
		return pingInterval
	}
	b.problems.set(object, nil)
	if !complete {
		return 0
	}
	if source.loaded && b.deps.Loaded != nil {
		b.deps.Loaded()
	}
	return time.Minute
}

// Remove deletes all imported entries from c and reports whether there were any.
func Remove(ctx context.Context, c Catalog) (found bool, err error) {
	for err == nil {
		all := c.Nodes()
		if !slices.ContainsFunc(all, func(n *catalog.Inventory) bool {
			return n.Meta[catalog.MetaFollowed] != "" || slices.ContainsFunc(n.Services, (*catalog.Service).Followed)
		}) {
			break
		}
		groups := removals(index(all), nil)
		if len(groups) == 0 {
			break
		}
		found = true
		_, err = transact(ctx, c, groups)
	}
	return found, err
}

func mark(meta map[string]string, stale bool) {
	meta[catalog.MetaFollowed] = catalog.FollowedCurrent
	if stale {
		meta[catalog.MetaFollowed] = catalog.FollowedStale
	}
}

// wanted returns the imported entries that the catalog should contain. If a node appears in the
// responses for several services, the most recent response wins.
func (b *Bridge) wanted(source snapshot, have nodes) nodes {
	want, own := nodes{}, nodes{}
	for key, n := range have {
		if !n.imported() {
			own[key] = n
		}
	}
	inSource := make(map[string]bool, len(source.nodes))
	for _, n := range source.nodes {
		inSource[catalog.Fold(n.Name)] = true
	}
	for _, s := range source.services {
		for _, i := range s.instances {
			name := i.Node.Name
			if ours := own[catalog.Fold(name)]; ours != nil {
				if ours.hasTwin(i) || agentFailed(i) {
					continue // the machine has moved to this cluster
				}
				for own[catalog.Fold(name)] != nil || inSource[catalog.Fold(name)] {
					name = withSuffix(name, oldSuffix)
				}
			}
			n, known := want[catalog.Fold(name)]
			if !known {
				n = newNode(copyNode(i.Node, name, b.cfg.Datacenter))
				mark(n.Meta, source.stale)
				if name != i.Node.Name {
					n.Meta[metaOriginal] = i.Node.Name
				}
				want[catalog.Fold(name)] = n
			}
			if n.services[catalog.Fold(i.Service.ID)] != nil {
				continue // the instance was renamed
			}
			svc := copyService(i.Service)
			mark(svc.Meta, s.stale && !source.stale)
			n.put(svc)
			for _, c := range i.Checks {
				if (c.ServiceID == "" && !known) || catalog.EqualFold(c.ServiceID, svc.ID) {
					n.put(nil, copyCheck(c, n.Name))
				}
			}
		}
	}
	for _, n := range source.nodes {
		if key := catalog.Fold(n.Name); want[key] == nil && own[key] == nil {
			want[key] = newNode(copyNode(n, n.Name, b.cfg.Datacenter))
			mark(want[key].Meta, source.stale || source.nodesStale)
		}
	}
	return want
}

func agentFailed(i *catalog.Instance) bool {
	return slices.ContainsFunc(i.Checks, func(c *catalog.Check) bool {
		return c.CheckID == catalog.SerfHealth && c.Status == catalog.Critical
	})
}

// reconcile updates c to match the desired entries. It adds before it removes, so a service that
// moves between nodes always has an instance. complete is false if another pass is needed.
func reconcile(ctx context.Context, c Catalog, have, want nodes) (complete bool, err error) {
	complete = true
	var groups [][]kv.Op
	for key, n := range want {
		additions := n.additions(have[key])
		if len(additions) == 0 {
			continue
		}
		// The transaction fails if an agent has registered the node meanwhile.
		guard := &kv.NodeOp{Verb: kv.CAS, Node: *n.Node}
		if old := have[key]; old != nil {
			guard.Node.ModifyIndex = old.ModifyIndex
		}
		ops, size := []kv.Op{{Node: guard}}, 0
		for _, r := range additions {
			if len(ops) >= batchOps || size >= groupBytes {
				complete = false
				break
			}
			text, _ := json.Marshal(r) // cannot fail: r was decoded from JSON
			size += len(text)
			if r.Service != nil {
				ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.Set, Node: n.Name, Service: *r.Service}})
			}
			for _, check := range r.Checks {
				ops = append(ops, kv.Op{Check: &kv.CheckOp{Verb: kv.Set, Check: *check}})
			}
		}
		groups = append(groups, ops)
	}
	applied, err := transact(ctx, c, groups)
	if err == nil && (!applied || !complete) {
		return false, nil
	}
	applied, failed := transact(ctx, c, removals(have, want))
	return applied, errors.Join(err, failed)
}

// removals returns the operations that delete the imported entries that are no longer wanted.
func removals(have, want nodes) (groups [][]kv.Op) {
	none := newNode(nil)
	for key, n := range have {
		imported, kept := n.imported(), want[key]
		if imported && kept == nil {
			groups = append(groups, []kv.Op{{Node: &kv.NodeOp{Verb: kv.DeleteCAS, Node: *n.Node}}})
			continue
		}
		if !imported {
			kept = none // the node's agent has moved to this cluster
		}
		services, checks := n.surplus(kept)
		for _, s := range services {
			if s.Followed() {
				groups = append(groups, []kv.Op{{Service: &kv.ServiceOp{Verb: kv.DeleteCAS, Node: n.Name, Service: *s}}})
			}
		}
		for _, c := range checks {
			if imported || (c.CheckID == agentHealth && n.Meta[catalog.MetaPublished] == "") {
				groups = append(groups, []kv.Op{{Check: &kv.CheckOp{Verb: kv.DeleteCAS, Check: *c}}})
			}
		}
	}
	return groups
}

// transact applies groups of operations, batching several groups per transaction. A rejected group
// does not stop the rest. applied is false if any group conflicted with a concurrent catalog change.
func transact(ctx context.Context, c Catalog, groups [][]kv.Op) (applied bool, failed error) {
	applied = true
	for single := 0; len(groups) > 0; {
		n, ops := 1, slices.Clone(groups[0])
		for ; single == 0 && n < len(groups) && len(ops) < batchOps; n++ {
			ops = append(ops, groups[n]...)
		}
		err := c.Transact(ctx, ops)
		switch kind := fault.Of(err); {
		case err == nil:
		case kind != fault.Conflict && kind != fault.Invalid:
			return false, err
		case n > 1:
			single = n
			continue
		case kind == fault.Conflict:
			applied = false
		default:
			failed = err
		}
		groups, single = groups[n:], max(0, single-1)
	}
	return applied, failed
}
