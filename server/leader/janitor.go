package leader

import (
	"context"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/internal/sleep"
	"consul.internal/store"
	"consul.internal/store/state"
)

// Janitor expires lock delays and deletes key tombstones. It runs on the leader because the
// replicated state machine has no clock.
type Janitor struct {
	Store *store.Store
	Log   *zap.Logger
}

// deadline records when the lock delay created at a given raft index expires.
type deadline struct {
	index uint64
	at    time.Time
}

// EndLockDelays removes lock delays as they expire, until ctx is done. A new leader restarts every
// delay, so a failover never shortens one.
func (t *Janitor) EndLockDelays(ctx context.Context) {
	known := map[string]deadline{}
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		rows := t.Store.State().Keys().Delays(ws)
		over, next := dueDelays(rows, known, time.Now())
		if len(over) > 0 {
			if err := t.Store.Cleanup(ctx, over, 0); err != nil && ctx.Err() == nil {
				t.Log.Error("failed to end the expired lock delays of keys; retrying", zap.Error(err))
				sleep.For(ctx, endRetry)
			}
			continue
		}
		timed, cancel := context.WithCancel(ctx)
		if len(known) > 0 {
			cancel()
			timed, cancel = context.WithTimeout(ctx, next)
		}
		_ = ws.WatchCtx(timed) // recheck after either a change or the timeout
		cancel()
	}
}

// dueDelays syncs the known deadlines with rows. It returns the expired delays and the time until
// the earliest deadline.
func dueDelays(rows []*state.LockDelay, known map[string]deadline, now time.Time) (over []state.LockDelay, next time.Duration) {
	there := make(map[string]bool, len(rows))
	for i, row := range rows {
		there[row.Key] = true
		d, ok := known[row.Key]
		if !ok || d.index != row.Index {
			d = deadline{index: row.Index, at: now.Add(row.Delay)}
			known[row.Key] = d
		}
		left := d.at.Sub(now)
		if left <= 0 {
			over = append(over, *row)
		}
		if i == 0 || left < next {
			next = left
		}
	}
	for key := range known {
		if !there[key] {
			delete(known, key)
		}
	}
	return over, next
}
