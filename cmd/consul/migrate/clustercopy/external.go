package clustercopy

import (
	"context"
	"maps"
	"slices"

	"consul.internal/internal/snapfile"
	"consul.internal/model/catalog"
)

// externalKind is the name under which a Restore brings back agentless nodes, with their services and checks.
const externalKind = "external-services"

// addCatalogRow collects a node, an instance or a check. A snapshot lists the nodes first.
func (a *Archive) addCatalogRow(rec snapfile.Record) (err error) {
	switch rec.Table {
	case "nodes":
		n := new(catalog.Node)
		err = rec.Decode(n)
		a.nodes[catalog.Fold(n.Name)] = &catalog.Inventory{Node: n}
	case "services":
		var row struct {
			Node    string
			Service catalog.Service
		}
		err = rec.Decode(&row)
		if n := a.nodes[catalog.Fold(row.Node)]; n != nil {
			n.Services = append(n.Services, &row.Service)
		}
	case "checks":
		c := new(catalog.Check)
		err = rec.Decode(c)
		if n := a.nodes[catalog.Fold(c.Node)]; n != nil {
			n.Checks = append(n.Checks, c)
		}
	}
	return err
}

// external lists the agentless nodes and their services.
func (a *Archive) external() *listing {
	l := &listing{agents: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(a.nodes)) {
		n := *a.nodes[name]
		l.agents[name] = n.Meta[catalog.VersionMetaKey] != "" || checkOf(&n, catalog.SerfHealth) != nil
		if !l.agents[name] && !bridged(n.Node) {
			n.Services = slices.Clone(n.Services)
			l.entries = append(l.entries, entriesOf(&n)...)
		}
	}
	return l
}

// checkOf returns a check of n, or nil. n may be nil.
func checkOf(n *catalog.Inventory, id string) *catalog.Check {
	if n != nil {
		for _, c := range n.Checks {
			if catalog.EqualFold(c.CheckID, id) {
				return c
			}
		}
	}
	return nil
}

// compareExternal plans the restore of external services. A check that still exists keeps its result, which is newer than the
// archive's.
func (r *Restore) compareExternal(ctx context.Context, k Kind) (*Plan, error) {
	for name, n := range r.Saved.nodes {
		for _, c := range n.Checks {
			if now := checkOf(r.Present.nodes[name], c.CheckID); now != nil {
				c.Status, c.Output = now.Status, now.Output
			}
		}
	}
	saved := new(Cluster)
	k.list = func(_ context.Context, c *Cluster) (*listing, error) {
		if c == saved {
			return r.Saved.external(), nil
		}
		return r.Present.external(), nil
	}
	return Compare(ctx, k, saved, r.To)
}
