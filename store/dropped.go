package store

import "go.uber.org/zap"

// Raft never replaces a committed entry, with one exception: servers that were given up in a
// recovery (peers.json) return, commit writes among themselves, and then meet the recovered
// cluster.

// warnDropped logs that the leader has replaced committed entries of this server.
func (s *Store) warnDropped(first, last uint64) {
	if s.node.Load() == nil {
		return // the recovery itself reads its snapshot again
	}
	s.logger.Warn("this server drops committed log entries that its leader does not have: the cluster was split by a recovery. Writes that only this side has acknowledged are lost; repeat them",
		zap.Uint64("first", first), zap.Uint64("last", last))
}

// onTruncated handles committed entries that raft has deleted from the log. They are still in
// the state, so the server copies that of the others.
func (s *Store) onTruncated(first, last uint64) {
	s.warnDropped(first, last)
	s.comparer.Discard(first)
}
