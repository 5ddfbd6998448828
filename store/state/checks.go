package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

const (
	tableChecks = "checks"
	byTarget    = "target" // node and service ID; node checks have an empty service ID
	byStatus    = "status"
	byService   = "service"
	byMember    = "member" // only the serfHealth checks
)

func checkTable() table {
	return table{
		record: func() any { return new(catalog.Check) },
		schema: &memdb.TableSchema{Name: tableChecks, Indexes: indexSchemas(
			newIndex(primary, true, func(c *catalog.Check) (string, bool) { return checkKey(c.Node, c.CheckID), true }),
			newIndex(byTarget, false, func(c *catalog.Check) (string, bool) { return serviceKey(c.Node, c.ServiceID), true }),
			newIndex(byStatus, false, func(c *catalog.Check) (string, bool) { return joinKey(string(c.Status)), true }),
			newIndex(byService, false, func(c *catalog.Check) (string, bool) { return nameKey(c.ServiceName), c.ServiceID != "" }),
			newIndex(byMember, false, func(c *catalog.Check) (string, bool) { return joinKey(), c.CheckID == catalog.SerfHealth }),
			newIndex(bySessionName, false, func(c *catalog.Check) (string, bool) { return joinKey(c.Session()), c.Session() != "" }),
		)},
	}
}

func checkKey(node, id string) string { return joinKey(catalog.Fold(node), catalog.Fold(id)) }

// NodeChecks returns all checks of a node and its services, sorted by check ID.
func (s *State) NodeChecks(ws memdb.WatchSet, node string) (uint64, []*catalog.Check) {
	tx := s.read(ws)
	if n, ok := findNode(tx, node); ok {
		node = n.Name
	}
	checks := slices.AppendSeq([]*catalog.Check{}, withPrefix[*catalog.Check](tx, tableChecks, primary, nodeKey(node)))
	// A node without checks has no index row, so watch the table for its first check.
	absent := func() {
		ch, _, err := tx.FirstWatch(tableChecks, primary+"_prefix", nodeKey(node))
		must(err)
		ws.Add(ch)
		firstWatched[*catalog.Node](tx, ws, tableNodes, byUUID, uuidKey(node))
	}
	return indexAt(tx, ws, keyNodeChecks+catalog.Fold(node), absent), checks
}

// ServiceChecks returns the checks of a service's instances, excluding node checks, sorted by node
// and check ID.
func (s *State) ServiceChecks(ws memdb.WatchSet, name string) (uint64, []*catalog.Check) {
	tx := s.read(ws)
	checks := slices.AppendSeq([]*catalog.Check{}, matching[*catalog.Check](tx, tableChecks, byService, nameKey(name)))
	absent := func() { firstWatched[*catalog.Check](tx, ws, tableChecks, byService, nameKey(name)) }
	return indexAt(tx, ws, keyOwnChecks+catalog.Fold(name), absent), checks
}

// ChecksInState returns the checks with the given status, sorted by node and check ID. catalog.Any
// matches every check.
func (s *State) ChecksInState(ws memdb.WatchSet, status catalog.Status) (uint64, []*catalog.Check) {
	tx := s.read(ws)
	if status == catalog.Any {
		return indexAt(tx, ws, keyChecks, nil),
			slices.AppendSeq([]*catalog.Check{}, withPrefix[*catalog.Check](tx, tableChecks, primary, ""))
	}
	checks := slices.AppendSeq([]*catalog.Check{}, matching[*catalog.Check](tx, tableChecks, byStatus, joinKey(string(status))))
	return indexAt(tx, ws, keyState+string(status), nil), checks
}

// MemberChecks returns the serfHealth checks, sorted by node. Only a node that has been a member of the gossip pool has one.
func (s *State) MemberChecks(ws memdb.WatchSet) (uint64, []*catalog.Check) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyChecks, nil), slices.Collect(withPrefix[*catalog.Check](tx, tableChecks, byMember, ""))
}

// WatchChecks makes ws fire when any check changes.
func (s *State) WatchChecks(ws memdb.WatchSet) { indexAt(s.read(ws), ws, keyChecks, nil) }

// ensureCheck writes a node's check if it is new or changed. A critical check ends the sessions that depend on it. If grace is
// true, those sessions are kept; see catalog.Registration.
func (t *Txn) ensureCheck(node *catalog.Node, in *catalog.Check, grace bool) error {
	c := *in
	c.Node = node.Name
	if c.CheckID == "" {
		c.CheckID = c.Name
	}
	if c.Status == "" {
		c.Status = catalog.Critical
	}
	c.ServiceName, c.ServiceTags = "", []string{} // clients expect a list, never null
	if c.ServiceID != "" {
		row, ok := get[*serviceRow](t, tableServices, serviceKey(node.Name, c.ServiceID))
		if !ok {
			return fault.Newf(fault.Invalid, "Unknown service ID '%s' for check ID '%s'", c.ServiceID, c.CheckID)
		}
		c.ServiceName, c.ServiceTags = row.Service.Name, row.Service.Tags
		if c.ServiceID == row.Service.ID {
			c.ServiceID = row.Service.ID // share the string
		}
	}
	if name := c.Session(); name != "" {
		if !(SessionWriter{t}).nameExists(name) {
			c.Status, c.Output = catalog.Critical, noSession(name)
		} else if in.Status == "" {
			c.Status = catalog.Passing
		}
	}
	old, exists := get[*catalog.Check](t, tableChecks, checkKey(node.Name, c.CheckID))
	if !exists {
		t.putCheck(&c, nil)
	} else if !old.SameContent(&c) {
		t.putCheck(&c, old)
	}
	if c.Status == catalog.Critical && !grace {
		// End the sessions even if the check is unchanged, because an earlier write may have spared them by setting grace.
		SessionWriter{t}.destroyOfCheck(&c)
	}
	return nil
}

// putCheck writes c in place of old, which must differ from c and is nil for a new check.
func (t *Txn) putCheck(c, old *catalog.Check) {
	t.beforeCheckChange(old) // the check may move to another instance
	t.beforeCheckChange(c)
	c.CreateIndex, c.ModifyIndex = t.index, t.index
	if old != nil {
		c.CreateIndex = old.CreateIndex
		t.raise(keyState + string(old.Status))
		if old.ServiceID != c.ServiceID || old.ServiceName != c.ServiceName {
			t.checkChanged(old)
		}
	}
	share(c)
	t.put(tableChecks, checkKey(c.Node, c.CheckID), c)
	t.raise(keyState + string(c.Status))
	t.checkChanged(c)
}

// checkChanged raises the change index of every query that includes c, and publishes the affected
// instances to the feed.
func (t *Txn) checkChanged(c *catalog.Check) {
	t.raise(keyChecks)
	t.raise(keyNodeChecks + catalog.Fold(c.Node))
	if c.ServiceID != "" {
		t.maintenanceChanged(c)
		t.raise(keyOwnChecks + catalog.Fold(c.ServiceName))
		if row, ok := get[*serviceRow](t, tableServices, serviceKey(c.Node, c.ServiceID)); ok {
			t.instanceChanged(row, false)
		}
		return
	}
	for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, nodeKey(c.Node)) {
		t.instanceChanged(row, false)
	}
}

// DeleteCheck removes a check from a node, if it exists.
func (t *Txn) DeleteCheck(node, id string) {
	if c, ok := get[*catalog.Check](t, tableChecks, checkKey(node, id)); ok {
		t.deleteCheck(c)
	}
}

func (t *Txn) deleteCheck(c *catalog.Check) {
	t.beforeCheckChange(c)
	t.remove(tableChecks, checkKey(c.Node, c.CheckID), c)
	t.raise(keyState + string(c.Status))
	t.checkChanged(c)
	SessionWriter{t}.destroyOfCheck(c)
}
