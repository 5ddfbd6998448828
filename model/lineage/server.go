package lineage

import "slices"

// Machine identifies a running server. The ID alone is not enough, because a copy of a server has it too.
type Machine struct{ ID, Address string }

// Server is what one server says about its log.
type Server struct {
	ID      string
	Address string `cbor:",omitempty"` // for raft
	Lineage Lineage
	// Voters are the sorted IDs of the voters in the server's latest raft configuration, and Addresses has their addresses there.
	Voters    []string
	Addresses map[string]string `cbor:",omitempty"`
	// Collides is set if this log and the deciding server's have different entries with the same index and term. That can happen
	// between two marks, so only the logs themselves show it.
	Collides bool
	// HasLeader is set if raft has a leader, even while the server has stopped.
	HasLeader bool `cbor:",omitempty"`
	// Stopped is set while the server has stopped because of Verdict.Needs.
	Stopped bool `cbor:",omitempty"`
	// GaveWay is set if the server has dropped a history, and its log is still empty.
	GaveWay bool `cbor:",omitempty"`
	// Untried is set if the server has applied a recovery, and has committed nothing since.
	Untried bool `cbor:",omitempty"`
	// Waiting is set while the server runs no raft because of a peers.json. It then shows an empty log.
	Waiting bool `cbor:",omitempty"`

	// The deciding server sets the remaining fields.

	Twin      bool `cbor:"-"` // the ID has answered at two addresses
	Silent    bool `cbor:"-"` // this is the last answer of a rival that has fallen silent
	Dismissed bool `cbor:"-"` // an operator has revoked or removed this rival
}

// Machine returns the ID and the address of s.
func (s Server) Machine() Machine { return Machine{s.ID, s.Address} }

// Rivals reports whether two servers hold different histories.
func Rivals(a, b Server) bool {
	return Fork(a.Lineage, b.Lineage) > 0 || bypasses(a, b) || bypasses(b, a)
}

// bypasses reports whether s has a leader from before the committed recovery of recovered. Their logs may not differ yet, but
// that leader's next write would fork them.
func bypasses(s, recovered Server) bool {
	own, other := s.Lineage, recovered.Lineage
	if !s.HasLeader || other.Recovery.Time == 0 || other.Recovery.Same(own.Recovery) {
		return false
	}
	since := other.between(other.Recovery.Index, other.Committed)
	return len(since) > 0 && max(own.Term, own.Tip.Term) < since[0].Term
}

// overtakes reports whether s has a leader that lacks the untried recovery of recovered, and has all that recovered knows to be
// committed. The cluster has then gone on without that recovery.
func overtakes(s, recovered Server) bool {
	if !s.HasLeader || !recovered.Untried {
		return false
	}
	own, other := s.Lineage, recovered.Lineage
	sameList := own.Recovery.Voters == other.Recovery.Voters || own.Recovery.Voters == 0
	shared := own.Recovery.Time != 0 && own.Recovery.Index >= other.Committed && sameList
	return !shared && own.Tip.Index >= other.Committed && own.Tip.Term >= other.Tip.Term
}

// Refuses reports whether s must keep the raft messages of other away. other.Collides refers to s.
func (s Server) Refuses(other Server) bool { return s.isRival(other) || overtakes(other, s) }

// Admits reports whether the leader s may add other to its cluster, or send to it at a new address.
func (s Server) Admits(other Server) bool {
	return !s.isRival(other) && !overtakes(s, other) && !other.Waiting
}

func (s Server) isRival(other Server) bool { return other.Collides || Rivals(s, other) }

// CancelsRecovery reports whether other shows that the cluster of s needs no recovery to the given voters. That is so if the same
// history has a leader and other voters, or if s is a copy of a server that has a leader.
func (s Server) CancelsRecovery(voters []string, other Server) bool {
	return other.HasLeader && !s.isRival(other) && (other.ID == s.ID || !slices.Equal(other.Voters, voters))
}
