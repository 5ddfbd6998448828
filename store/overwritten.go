package store

import "go.uber.org/zap"

// Forks keeps a leader from replacing committed entries. This file is the last resort for a case that it cannot see: a leader with
// another history and too short a lineage, whose snapshot ends in a term that fits this server's log.

// warnOverwritten logs that the leader has overwritten entries that this server had committed.
func (s *Store) warnOverwritten(first, last uint64) {
	if s.node.Load() == nil {
		return // raft is not running: a recovery is compacting the log
	}
	if _, assumed := s.lineage.both(); first > assumed.Known && last <= assumed.Applied {
		s.logger.Info("the elected server lacks entries that this server's recovery has applied, and that were not known to be committed",
			zap.Uint64("first", first), zap.Uint64("last", last))
		return
	}
	s.logger.Warn("this server drops committed log entries that its leader does not have: "+
		"the cluster was split by a recovery. Writes that only this side has acknowledged are lost; repeat them",
		zap.Uint64("first", first), zap.Uint64("last", last))
}

// onRewound is called when an installed snapshot undoes applied entries. That is usually harmless, because the leader sends those
// entries again. They are lost only after a peers.json recovery, which is recognizable because it skips recoveryTerms terms.
func (s *Store) onRewound(first, last uint64) {
	n := s.node.Load()
	if n == nil {
		return
	}
	entry, snap := n.ends() // raft has not yet noted the new snapshot
	// Require only half the gap, because this side of the split may have held elections too.
	if n.CurrentTerm() > max(entry.term, snap.term)+recoveryTerms/2 {
		s.warnOverwritten(first, last)
		return
	}
	s.logger.Info("the leader's snapshot is older than this server's state; this server fetches the later entries again",
		zap.Uint64("first", first), zap.Uint64("last", last))
}

// onTruncated is called when raft deletes committed entries from the log. Their effects remain in the
// state, so the server discards its state and refetches it.
func (s *Store) onTruncated(first, last uint64) {
	s.warnOverwritten(first, last)
	s.comparer.Discard(first)
}
