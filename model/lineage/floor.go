package lineage

import "slices"

// Floor returns the term that a candidate's log must reach to get the vote of the starting server self, and a server that has
// committed an entry in that term. The term is 0 if no server is ahead.
//
// Ordinary raft never elects a log below a committed term. But servers that a recovery has replaced would, and so would servers that
// were put back. For example, a was recovered alone, and the lost servers b and c return together. If they elected a leader, there
// would be two histories. With the floor they wait, and a adds them.
func Floor(self Server, others []Server) (term uint64, ahead Server) {
	for _, s := range others {
		own, other := self.Lineage, s.Lineage
		twin := s.ID == self.ID || len(side(others).filter(func(o Server) bool { return o.ID == s.ID && o.Address != s.Address })) > 0
		if s.Stopped || twin || other.Tip.Term <= own.Tip.Term || other.Committed <= own.Committed || self.isRival(s) {
			continue
		}
		committed := other.LastMark(other.Committed).Term
		if committed > term && (s.HasLeader || mayElect(s, committed, self, others)) {
			term, ahead = committed, s
		}
	}
	return term, ahead
}

// mayElect reports whether the history of ahead can still get a leader whose log reaches term. It cannot if the voters with such a
// log are a minority and self would vote for none of them, as when all voters but no read replica were put back.
func mayElect(ahead Server, term uint64, self Server, others []Server) bool {
	behind := side(slices.Concat(others, []Server{self})).filter(func(s Server) bool { return s.Lineage.Tip.Term < term })
	candidates := slices.DeleteFunc(slices.Clone(ahead.Voters), behind.has)
	return 2*len(candidates) > len(ahead.Voters) || overlap(candidates, self.Voters)
}
