package leader

import (
	"context"
	"time"

	"go.uber.org/zap"
)

const (
	// tombstoneLife is how long the index of a deleted key is kept. It is longer than the
	// longest blocking query, so that each query on the key sees the deletion.
	tombstoneLife = 15 * time.Minute
	// tombstoneInterval is how often old tombstones are deleted.
	tombstoneInterval = 30 * time.Second
	// maxTombstones limits tombstone memory to about 20 MB when keys are created and deleted rapidly.
	maxTombstones = 100_000
	// tombstoneBatch is the number of tombstones deleted per raft log entry, though tombstones with
	// the same index are never split. A batch delays other writes by a few milliseconds.
	tombstoneBatch = 500
)

// ReapTombstones periodically deletes old tombstones until ctx is done.
func (t *Janitor) ReapTombstones(ctx context.Context) {
	type mark struct {
		at    time.Time
		index uint64
	}
	var marks []mark
	tick := time.NewTicker(tombstoneInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		count, now := t.Store.State().Keys().Tombstones(), time.Now()
		if count > 0 {
			marks = append(marks, mark{now, t.Store.State().Index()})
		}
		var upTo uint64
		for len(marks) > 0 && now.Sub(marks[0].at) >= tombstoneLife {
			upTo, marks = marks[0].index, marks[1:]
		}
		if count > maxTombstones && upTo == 0 { // too many: delete the oldest early
			upTo, marks = marks[0].index, marks[1:]
		}
		if upTo > 0 {
			t.reap(ctx, upTo, count)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// reap deletes the tombstones up to an index, in batches.
func (t *Janitor) reap(ctx context.Context, upTo uint64, count int) {
	for ctx.Err() == nil {
		if err := t.Store.Cleanup(ctx, nil, min(upTo, t.Store.State().Keys().OldestTombstones(tombstoneBatch))); err != nil {
			if ctx.Err() == nil {
				t.Log.Error("failed to delete the expired tombstones of keys; retrying", zap.Error(err))
			}
			return
		}
		left := t.Store.State().Keys().Tombstones()
		if left == 0 || left >= count {
			return
		}
		count = left
	}
}
