package query

// Position is a place in the log of a raft cluster. It orders the results that different servers give for one query. A restore
// raises the index, so a position needs no epoch.
type Position struct {
	Cluster string `cbor:",omitempty"` // empty if the position is unknown
	Index   uint64 `cbor:",omitempty"`
}

// Comparable reports whether both positions are known, and are in the same log.
func (p Position) Comparable(o Position) bool { return p.Cluster != "" && p.Cluster == o.Cluster }

// Before reports whether p is older than o.
func (p Position) Before(o Position) bool { return p.Comparable(o) && p.Index < o.Index }
