package state

import (
	"iter"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// maxRows is the number at which Rows stops counting, so that a count costs little beside its read.
const maxRows = 8 << 10

// Rows tells how many rows a read would go through, before the read begins. The numbers are estimates.
type Rows struct{ s *State }

// Rows returns the estimates for the current state.
func (s *State) Rows() Rows { return Rows{s} }

func countRows[T any](rows iter.Seq[T]) (n int) {
	for range rows {
		if n++; n == maxRows {
			break
		}
	}
	return n
}

// Nodes counts all nodes.
func (r Rows) Nodes() int { return r.s.db.Load().counts.Load().Nodes }

// Names counts the distinct names of services.
func (r Rows) Names() int { return r.s.db.Load().counts.Load().Services }

// Catalog counts all nodes and instances.
func (r Rows) Catalog() int { return r.Nodes() + r.s.db.Load().counts.Load().Instances }

// ConfigEntries counts the config entries of all kinds.
func (r Rows) ConfigEntries() int { return r.s.db.Load().counts.Load().configEntries }

// Service counts the instances of a service or, if connect is true, its proxies and native instances.
func (r Rows) Service(name string, connect bool) int {
	tx := r.s.read(nil)
	if connect {
		return countRows(matching[*serviceRow](tx, tableServices, byConnect, nameKey(name)))
	}
	named, _ := first[*nameRow](tx, tableNames, primary, nameKey(name))
	return countRows(named.all())
}

// Node counts the instances on a node.
func (r Rows) Node(name string) int {
	return countRows(withPrefix[*serviceRow](r.s.read(nil), tableServices, primary, nodeKey(name)))
}

// Checks counts the checks with a status. catalog.Any matches every check.
func (r Rows) Checks(status catalog.Status) int {
	if status == catalog.Any {
		return countRows(withPrefix[*catalog.Check](r.s.read(nil), tableChecks, primary, ""))
	}
	return countRows(matching[*catalog.Check](r.s.read(nil), tableChecks, byStatus, joinKey(string(status))))
}

// Keys counts the keys that start with prefix.
func (r Rows) Keys(prefix string) int {
	return countRows(withPrefix[*kv.Entry](r.s.read(nil), tableKeys, primary, prefix))
}
