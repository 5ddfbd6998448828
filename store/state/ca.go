package state

import (
	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/model/capability"
)

const tableCA = "connect-ca"

func caTable() table {
	return table{
		level:  capability.Mesh,
		record: func() any { return new(ca.State) },
		schema: &memdb.TableSchema{Name: tableCA, Indexes: indexSchemas(
			newIndex(primary, true, func(*ca.State) (string, bool) { return "the", true }), // a single record
		)},
	}
}

// CA returns the mesh's certificate authority, or nil before it is created.
func (s *State) CA(ws memdb.WatchSet) *ca.State {
	c, _ := firstWatched[*ca.State](s.read(ws), ws, tableCA, primary, "the")
	return c
}

// SetCA replaces the stored CA state with next, provided that their indexes match (check-and-set).
func (t *Txn) SetCA(next *ca.State) error {
	if old, _ := get[*ca.State](t, tableCA, "the"); old.Clone().Index != next.Index {
		return fault.Newf(fault.Unavailable, "the certificate authority was changed by another request meanwhile; try again")
	}
	if next.Roots.Active() == nil {
		return fault.Newf(fault.Invalid, "bug: the certificate authority has no active root; please report this")
	}
	t.put(tableCA, "the", next.At(t.index))
	return nil
}
