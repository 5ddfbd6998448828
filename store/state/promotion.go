package state

import (
	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"github.com/hashicorp/go-memdb"
)

// Promotion returns the record of datacenters promoted to primary, or nil if none was promoted. The read is watched through ws,
// which may be nil.
func (s *State) Promotion(ws memdb.WatchSet) *promotion.Record {
	if c, ok := firstWatched[*Cluster](s.read(ws), ws, tableCluster, primary, "the"); ok {
		return c.Promotion
	}
	return nil
}

// SetPromotion replaces the promotion record with r. It fails if the stored record has a later promotion than r.
func (t *Txn) SetPromotion(r *promotion.Record) error {
	c := t.cluster()
	if last := c.Promotion.Last(); last.Compare(r.Last()) > 0 {
		return fault.Newf(fault.Conflict, "datacenter %s was promoted meanwhile; see \"consul federation status\"", last.Datacenter)
	}
	c.Promotion = r
	t.putCluster(c)
	return nil
}
