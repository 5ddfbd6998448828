package store

import (
	"time"

	"go.uber.org/zap"
)

const (
	// snapshotsPerInterval is the maximum number of snapshots that the store takes per
	// raft_snapshot_interval. With the defaults, that is one per second.
	snapshotsPerInterval = 30
	// minSnapshotPause is the minimum time between snapshots, however short raft_snapshot_interval
	// is.
	minSnapshotPause = 50 * time.Millisecond
	// snapshotPauseFactor keeps snapshotting below a tenth of the time: each snapshot is followed
	// by a pause ten times as long as it took. A large state is therefore saved less often.
	snapshotPauseFactor = 10
)

// takeSnapshots takes a snapshot after every raft_snapshot_threshold/2 applied entries. This speeds up restarts, because loading a
// snapshot takes half as long as replaying its entries. After a slow snapshot, takeSnapshots pauses for longer. raft's own
// threshold check still applies, and runs at a random time within a minute.
func (s *Store) takeSnapshots(n *node, from uint64) {
	minPause := max(s.cfg.SnapshotInterval/snapshotsPerInterval, minSnapshotPause)
	threshold := max(s.cfg.SnapshotThreshold/2, 1)
	saved, pause := from, minPause
	for {
		select {
		case <-time.After(pause):
		case <-n.gone:
			return
		case <-s.ctx.Done():
			return
		}
		if !s.fsm.Wait(saved+threshold, s.ctx.Done(), n.gone) {
			return
		}
		began, applied := time.Now(), s.fsm.Applied()
		if err := s.Snapshot(s.ctx); err != nil {
			// raft refuses snapshots while its configuration changes, and logs other errors itself.
			s.logger.Debug("could not take a snapshot; retrying", zap.Error(err))
		} else {
			saved = applied
		}
		pause = max(minPause, snapshotPauseFactor*time.Since(began))
	}
}
