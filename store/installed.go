package store

import (
	"fmt"
	"strconv"

	"consul.internal/internal/notify"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// raft installs a snapshot in two steps: it stores the snapshot, and then deletes its whole log. This file repairs what
// either step can leave behind.

// dropReplacedLog deletes the log if it ends before the snapshot or conflicts with it, and reports whether it did. Such a log
// remains if the server was killed after storing a snapshot but before deleting the log. Appending the leader's next entry would
// leave a gap, which the log store rejects.
func (d *disk) dropReplacedLog(first, last uint64, snap raft.SnapshotMeta) (bool, error) {
	if last == 0 || snap.Index < first {
		return false, nil
	}
	if snap.Index <= last {
		var entry raft.Log
		if _, err := d.log.Read(snap.Index, &entry); err != nil || entry.Term == snap.Term {
			return false, err
		}
	}
	d.logger.Info("deleting the raft log that a snapshot has replaced", zap.Uint64("last", last), zap.Uint64("snapshot", snap.Index))
	if err := d.log.DeleteRange(first, last); err != nil {
		return false, fmt.Errorf("could not delete the raft log in %s, which a snapshot has replaced: %w", d.dir, err)
	}
	return true, nil
}

// noteEmptied wakes watchInstalls after raft has deleted its whole log.
func (s *Store) noteEmptied() {
	notify.Signal(s.emptied)
}

// watchInstalls restarts raft if installing a snapshot has deleted log entries beyond that snapshot. raft still treats the last
// deleted entry as the end of its log. It would reject all further entries, and receive the same snapshot again and again
// (hashicorp/raft issue 697).
func (s *Store) watchInstalls() {
	for {
		select {
		case <-s.emptied:
		case <-s.ctx.Done():
			return
		}
		n := s.node.Load()
		if n == nil || !n.endsInDeletedEntry() {
			continue
		}
		s.logger.Info("the leader's snapshot has replaced a longer log; this server restarts its raft to continue from the snapshot")
		if err := s.restartRaft(n); err != nil && s.ctx.Err() == nil {
			s.fail(fmt.Errorf("could not restart raft after a snapshot from the leader; restart this server: %w", err))
		}
	}
}

// endsInDeletedEntry reports whether the entry that raft remembers as its last has been deleted from the log, and is not covered by
// the snapshot.
func (n *node) endsInDeletedEntry() bool {
	entry, snap := n.ends()
	if entry.index < snap.index || entry == snap {
		return false
	}
	stored, err := n.deps.logs.LastIndex()
	return err == nil && stored == 0
}

// matched implements transport.Config.Matched.
func (s *Store) matched(term uint64) uint64 {
	n := s.node.Load()
	if n == nil || n.CurrentTerm() != term || n.endsInDeletedEntry() {
		return 0
	}
	last, snap := n.ends()
	if last.index < snap.index {
		last = snap
	}
	if last.term != term {
		return 0
	}
	return last.index
}

// position identifies a log entry.
type position struct{ index, term uint64 }

// ends returns what raft remembers as its last log entry, and as the end of its last snapshot. Only Stats exposes them.
func (n *node) ends() (entry, snap position) {
	stats := n.Stats()
	number := func(key string) uint64 {
		v, _ := strconv.ParseUint(stats[key], 10, 64) // cannot fail: these values are always numbers
		return v
	}
	return position{number("last_log_index"), number("last_log_term")}, position{number("last_snapshot_index"), number("last_snapshot_term")}
}
