package store

// RaftStatus summarises this server's raft state for metrics.
type RaftStatus struct {
	Applied, Last uint64 // last applied index and last log index
	Peers         int    // servers in raft's configuration; 0 if unknown
	LeaderKnown   bool
	Hung          bool // the disk is not accepting writes, so this server has isolated itself
}

// RaftStatus returns a summary of the current raft state. It never blocks.
func (s *Store) RaftStatus() RaftStatus {
	f := RaftStatus{Applied: s.Index(), Hung: s.gate.IsShut()}
	n := s.node.Load()
	if n == nil {
		return f
	}
	f.Last, f.LeaderKnown = n.LastIndex(), s.LeaderID() != ""
	if c := n.GetConfiguration(); c.Error() == nil {
		f.Peers = len(c.Configuration().Servers)
	}
	return f
}
