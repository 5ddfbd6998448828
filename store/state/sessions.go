package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

const (
	tableSessions   = "sessions"
	byNode          = "node"
	bySessionName   = "session-name"
	keySessions     = "sessions"       // any session
	keyNodeSessions = "node-sessions/" // a node's sessions
)

func sessionTable() table {
	return table{
		record: func() any { return new(kv.Session) },
		schema: &memdb.TableSchema{Name: tableSessions, Indexes: indexSchemas(
			newIndex(primary, true, func(s *kv.Session) (string, bool) { return sessionKey(s.ID), true }),
			newIndex(byNode, false, func(s *kv.Session) (string, bool) { return nodeKey(s.Node), true }),
			newIndex(bySessionName, false, func(s *kv.Session) (string, bool) { return joinKey(s.Name), s.Name != "" }),
		)},
	}
}

func sessionKey(id string) string { return joinKey(strings.ToLower(id)) }

// Sessions provides read access to the stored sessions.
type Sessions struct{ s *State }

func (s *State) Sessions() Sessions { return Sessions{s} }

// Get returns the session with the given ID, or nil.
func (r Sessions) Get(ws memdb.WatchSet, id string) (uint64, *kv.Session) {
	tx := r.s.read(ws)
	s, ok := firstWatched[*kv.Session](tx, ws, tableSessions, primary, sessionKey(id))
	if ok {
		return max(s.ModifyIndex, 1), s
	}
	return indexAt(tx, ws, keySessions, nil), nil
}

// List returns all sessions, sorted by ID.
func (r Sessions) List(ws memdb.WatchSet) (uint64, []*kv.Session) {
	tx := r.s.read(ws)
	return indexAt(tx, ws, keySessions, nil), slices.Collect(withPrefix[*kv.Session](tx, tableSessions, primary, ""))
}

// OfNode returns a node's sessions, sorted by ID.
func (r Sessions) OfNode(ws memdb.WatchSet, node string) (uint64, []*kv.Session) {
	tx := r.s.read(ws)
	return indexAt(tx, ws, keyNodeSessions+catalog.Fold(node), nil),
		slices.Collect(matching[*kv.Session](tx, tableSessions, byNode, nodeKey(node)))
}

// SessionWriter changes sessions in a transaction.
type SessionWriter struct{ *Txn }

// Create creates a session, if its node exists and its checks are not critical.
func (t SessionWriter) Create(in *kv.Session) error {
	s := *in
	if err := s.Validate(kv.LeastTTL); err != nil {
		return err
	}
	if s.ID == "" {
		return fault.Newf(fault.Invalid, "bug: the new session of node %q has no ID; please report this", s.Node)
	}
	if _, ok := get[*kv.Session](t, tableSessions, sessionKey(s.ID)); ok {
		return fault.Newf(fault.Conflict, "session %q exists", s.ID)
	}
	node, ok := get[*catalog.Node](t, tableNodes, nodeKey(s.Node))
	if !ok {
		return fault.Newf(fault.Invalid, "apply failed: Missing node registration")
	}
	s.Node = node.Name
	for _, id := range s.Checks() {
		c, ok := get[*catalog.Check](t, tableChecks, checkKey(node.Name, id))
		if !ok {
			return fault.Newf(fault.Invalid, "apply failed: Missing check '%s' registration", id)
		}
		if c.Status == catalog.Critical {
			return fault.Newf(fault.Invalid,
				"apply failed: Check '%s' is in critical state; create the session when it passes, or without this check", id)
		}
	}
	s.CreateIndex, s.ModifyIndex = t.index, t.index
	t.put(tableSessions, sessionKey(s.ID), &s)
	t.raise(keySessions)
	t.raise(keyNodeSessions + catalog.Fold(s.Node))
	t.updateChecks(s.Name)
	return nil
}

// noSession returns the output of a session check when no session has the given name. The text must
// never change, because updateChecks compares it with stored outputs.
func noSession(name string) string { return fmt.Sprintf("there is no session with the name %q", name) }

func (t SessionWriter) nameExists(name string) bool {
	_, ok := first[*kv.Session](t.reader(tableSessions), tableSessions, bySessionName, joinKey(name))
	return ok
}

// updateChecks updates the status of the session checks that track the given session name.
func (t SessionWriter) updateChecks(name string) {
	if name == "" {
		return
	}
	checks := slices.Collect(matching[*catalog.Check](t.reader(tableChecks), tableChecks, bySessionName, joinKey(name)))
	if len(checks) == 0 {
		return
	}
	status, output := catalog.Passing, ""
	if !t.nameExists(name) {
		status, output = catalog.Critical, noSession(name)
	}
	for _, old := range checks {
		// Clients may set the status too, so restore only checks that failed for lack of a session.
		if (status == catalog.Passing && old.Output != noSession(name)) || old.Status == status {
			continue
		}
		c := *old
		c.Status, c.Output = status, output
		t.putCheck(&c, old)
		if status == catalog.Critical {
			t.destroyOfCheck(&c)
		}
	}
}

// Destroy ends the session with the given ID, if there is one, and releases its locks.
func (t SessionWriter) Destroy(id string) {
	if s, ok := get[*kv.Session](t, tableSessions, sessionKey(id)); ok {
		t.destroy(s)
	}
}

func (t SessionWriter) destroy(s *kv.Session) {
	if _, there := get[*kv.Session](t, tableSessions, sessionKey(s.ID)); !there {
		return // already destroyed in a cascade through a session check
	}
	t.remove(tableSessions, sessionKey(s.ID), s)
	t.raise(keySessions)
	if key := keyNodeSessions + catalog.Fold(s.Node); t.noneOfNode(s.Node) {
		t.tombstone(key)
	} else {
		t.raise(key)
	}
	KeyWriter(t).releaseLocks(s)
	QueryWriter(t).DeleteOfSession(s.ID)
	t.updateChecks(s.Name)
}

func (t SessionWriter) ofNode(node string) []*kv.Session {
	return slices.Collect(matching[*kv.Session](t.reader(tableSessions), tableSessions, byNode, nodeKey(node)))
}

func (t SessionWriter) noneOfNode(node string) bool {
	_, ok := first[*kv.Session](t.reader(tableSessions), tableSessions, byNode, nodeKey(node))
	return !ok
}

// destroyOfNode ends all sessions of a node.
func (t SessionWriter) destroyOfNode(node string) {
	for _, s := range t.ofNode(node) {
		t.destroy(s)
	}
}

// destroyOfCheck ends the sessions that depend on a check that has turned critical or was
// deleted.
func (t SessionWriter) destroyOfCheck(c *catalog.Check) {
	for _, s := range t.ofNode(c.Node) {
		if s.DependsOn(c.CheckID, catalog.EqualFold) {
			t.destroy(s)
		}
	}
}
