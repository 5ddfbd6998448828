package lineage

import "slices"

// outgrown reports whether the history of s may be an earlier image of the history of rival. That is so if neither was recovered
// since their last common mark, and the voters of s are unchanged, or have only grown and are all among the rival's.
//
// A put-back leader adds every empty server, so growth proves nothing. It removes a voter only on an operator's command.
func outgrown(s, rival Server) bool {
	since := lastShared(s.Lineage, rival.Lineage)
	if recoveredSince(s, rival) || recoveredSince(rival, s) || s.Lineage.Start.Index > since {
		return false
	}
	grown, shrunk := s.Lineage.changesAfter(since)
	foreign := slices.ContainsFunc(s.Voters, func(id string) bool { return !slices.Contains(rival.Voters, id) })
	return !shrunk && !(grown && foreign)
}

// lastShared returns the index of the last mark that both logs have, or 0.
func lastShared(a, b Lineage) uint64 {
	for _, m := range slices.Backward(a.Marks) {
		if same := b.between(m.Index-1, m.Index); len(same) > 0 && same[0].Term == m.Term && same[0].Time == m.Time {
			return m.Index
		}
	}
	return 0
}

// recoveredSince reports whether the history of s was recovered after it had parted from the history of rival.
func recoveredSince(s, rival Server) bool {
	r := s.Lineage.Recovery
	return r.Time != 0 && !r.Same(rival.Lineage.Recovery) && r.Index >= lastShared(s.Lineage, rival.Lineage)
}

// changesAfter says how the voters have changed after an index. A change whose size is unknown counts as a removal.
func (l Lineage) changesAfter(index uint64) (grown, shrunk bool) {
	var last Mark
	for _, m := range l.Marks {
		if m.Voters == 0 {
			continue
		}
		if r := l.Recovery; r.Time != 0 && last.Index <= r.Index && r.Index < m.Index { // a recovery leaves no mark
			last = Mark{Voters: r.Voters, Size: r.Size}
		}
		if m.Index > max(index, 1) && m.Voters != last.Voters {
			larger := last.Size > 0 && m.Size > last.Size
			grown, shrunk = grown || larger, shrunk || !larger
		}
		last = m
	}
	return grown, shrunk
}

// differOnAddress reports whether two histories list one voter at different addresses. One history may then run on copies, even if
// none of them answers beside its original.
func differOnAddress(a, b Server) bool {
	return slices.ContainsFunc(a.Voters, func(id string) bool { return a.listsElsewhere(Machine{id, b.Addresses[id]}) })
}

// isOutgrownAlone reports whether s has a single voter, and only its history is outgrown.
func isOutgrownAlone(s, rival Server) bool {
	return outnumbers(rival, s) && outgrown(s, rival) && !outgrown(rival, s)
}

// isUnlisted reports whether rival has outgrown and removed the only voter of s. Its history then no longer shows whether it began on
// that machine or on a copy.
func isUnlisted(s, rival Server) bool {
	return isOutgrownAlone(s, rival) && !overlap(s.Voters, rival.Voters)
}

// listsElsewhere reports whether the raft configuration of s has m's ID as a voter at another address.
func (s Server) listsElsewhere(m Machine) bool {
	listed := s.Addresses[m.ID]
	return listed != "" && m.Address != "" && listed != m.Address
}

// isCopy reports whether s was recovered at another address than the one at which rival knows it.
func isCopy(s, rival Server) bool {
	return recoveredSince(s, rival) && rival.listsElsewhere(s.Machine())
}
