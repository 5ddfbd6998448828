package enrolops

import (
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// This file notices that the servers of a site have started without their data. An enrolled site hides that well: its machines
// rejoin, get new tokens, and replicate from the primary again. But the identity outlives data_dir, and remembers that there were data.

// lossToStore returns the StoredLedger.DataLost that the leader writes.
func (s *Ops) lossToStore(id *identity.State) time.Time {
	if stored := s.storedCopy(); stored != nil {
		return stored.DataLost
	}
	if id.HadData {
		return trust.Stamp(time.Now())
	}
	return time.Time{}
}

// DataLost returns when this cluster started without the site's data. It returns zero if no data were lost, and after a restore or
// "consul federation accept", which both raise the epoch.
func (s *Ops) DataLost() time.Time {
	if stored := s.storedCopy(); stored != nil && s.Store.State().Cluster().Epoch == 0 {
		return stored.DataLost
	}
	return time.Time{}
}
