package authz

import (
	"consul.internal/acl"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// Filter decides which items a request's token may read and records whether any were withheld.
type Filter struct {
	*acl.Principal
	Removed bool // at least one item was filtered out of the result
	// Turn is set during a scan. Once its request has ended, the lists that the Filter returns are incomplete, and the scan fails.
	Turn *cpu.Turn
}

// HidesRemovals reports whether the reply must conceal that items were filtered out. The anonymous
// token must not learn that hidden objects exist.
func (v *Filter) HidesRemovals() bool { return v.Accessor == acl.AnonymousID }

// MayRead reports whether the token has read permission.
func (v *Filter) MayRead(r acl.Resource, name string) bool { return v.Allowed(r, name, acl.Read) }

// Node reports whether a node may be read.
func (v *Filter) Node(n *catalog.Node) bool { return v.MayRead(acl.Node, n.Name) }

// Instance reports whether an instance may be read, which needs read permission for its service
// and node.
func (v *Filter) Instance(i *catalog.Instance) bool {
	return v.MayRead(acl.Service, i.Service.Name) && v.MayRead(acl.Node, i.Node.Name)
}

// Check reports whether a check may be read, which needs read permission for its node and
// service.
func (v *Filter) Check(c *catalog.Check) bool {
	return v.MayRead(acl.Node, c.Node) && (c.ServiceName == "" || v.MayRead(acl.Service, c.ServiceName))
}

// Readable returns the items for which sees returns true and sets v.Removed if any were dropped.
// It does not modify the input slice.
func Readable[T any](v *Filter, items []T, sees func(T) bool) []T {
	var kept []T
	dropped := false
	for n, item := range items {
		if v.Turn.Spend(cpu.Record) != nil {
			return nil
		}
		switch seen := sees(item); {
		case seen && dropped:
			kept = append(kept, item)
		case !seen && !dropped:
			kept, dropped, v.Removed = append(kept, items[:n]...), true, true
		}
	}
	if dropped {
		return kept
	}
	return items
}

// Session reports whether a session may be read.
func (v *Filter) Session(s *kv.Session) bool { return v.MayRead(acl.Session, s.Node) }

// Result reports whether a transaction result may be read. Only keys are checked, since a tree
// read may return keys that the token cannot see; other operations were already authorized by name.
func (v *Filter) Result(r kv.Result) bool { return r.KV == nil || v.MayRead(acl.Key, r.KV.Key) }

// Services returns the services that may be read, and sets v.Removed if any were dropped. It does not modify the input map.
func Services(v *Filter, all map[string][]string) map[string][]string {
	for name := range all {
		if !v.MayRead(acl.Service, name) {
			v.Removed = true
			kept := map[string][]string{}
			for name, tags := range all {
				if v.MayRead(acl.Service, name) {
					kept[name] = tags
				}
			}
			return kept
		}
	}
	return all
}
