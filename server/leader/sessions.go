package leader

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
	"consul.internal/model/kv"
	"consul.internal/store"
)

const (
	// coalesce is how long session changes are batched before all sessions are rescanned. It can
	// lengthen a TTL slightly but never shortens one.
	coalesce = 20 * time.Millisecond
	// endRetry is the pause after a failed write.
	endRetry = time.Second
	// maxEnds is the maximum number of sessions destroyed per raft log entry.
	maxEnds = 512
)

// Leases destroys sessions whose TTL has expired according to the leader's clock. A new leader
// restarts all TTLs. Leases implements server.Leases.
type Leases struct {
	Store   *store.Store
	Log     *zap.Logger
	Metrics *metrics.Registry // optional

	mu     sync.Mutex
	leases map[string]*lease // keyed by session ID; nil unless this server is the leader
}

type lease struct {
	due    time.Time
	ending bool // the session is being destroyed
}

func leaseDuration(s *kv.Session) time.Duration { return kv.TTLFactor * s.Lease() }

// Renew restarts a session's TTL. It returns false if the session is already being destroyed.
func (l *Leases) Renew(s *kv.Session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	one, ok := l.leases[s.ID]
	if !ok {
		return true // a new session: update starts its TTL later
	}
	if one.ending {
		return false
	}
	one.due = time.Now().Add(leaseDuration(s))
	return true
}

// Active returns the number of sessions with a TTL, or 0 if this server is not the leader.
func (l *Leases) Active() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.leases)
}

// Run destroys sessions as they expire, until ctx is done.
func (l *Leases) Run(ctx context.Context) {
	l.mu.Lock()
	l.leases = map[string]*lease{}
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		l.leases = nil
		l.mu.Unlock()
	}()
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		_, sessions := l.Store.State().Sessions().List(ws)
		l.update(sessions)
		if !l.waitDue(ctx, ws) {
			continue // the sessions changed
		}
		for ctx.Err() == nil && !l.endDue(ctx) {
			sleep.For(ctx, endRetry)
		}
	}
}

// update starts the TTL of new sessions and forgets deleted ones.
func (l *Leases) update(sessions []*kv.Session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	there := make(map[string]bool, len(sessions))
	for _, s := range sessions {
		if s.Lease() == 0 {
			continue
		}
		there[s.ID] = true
		if l.leases[s.ID] == nil {
			l.leases[s.ID] = &lease{due: time.Now().Add(leaseDuration(s))}
		}
	}
	for id := range l.leases {
		if !there[id] {
			delete(l.leases, id)
		}
	}
}

// waitDue waits for the earliest TTL to expire and returns false if the sessions change first.
// Renewals need not wake it, since they only postpone expiry.
func (l *Leases) waitDue(ctx context.Context, ws memdb.WatchSet) (due bool) {
	wait, some := l.nextDue()
	timed, cancel := context.WithCancel(ctx)
	if some {
		cancel()
		timed, cancel = context.WithTimeout(ctx, wait)
	}
	defer cancel()
	if ws.WatchCtx(timed) == nil {
		sleep.For(ctx, coalesce)
		return false
	}
	return ctx.Err() == nil
}

func (l *Leases) nextDue() (wait time.Duration, some bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range l.leases {
		if left := time.Until(one.due); !some || left < wait {
			wait, some = left, true
		}
	}
	return wait, some
}

// endDue destroys up to maxEnds expired sessions. It returns false if the write failed.
func (l *Leases) endDue(ctx context.Context) bool {
	l.mu.Lock()
	var ids []string
	now := time.Now()
	for id, one := range l.leases {
		if !one.due.After(now) && len(ids) < maxEnds {
			one.ending = true
			ids = append(ids, id)
		}
	}
	l.mu.Unlock()
	if len(ids) == 0 {
		return true // the session was renewed in the meantime
	}
	err := l.Store.DestroySessions(ctx, ids...)
	if err == nil {
		l.Metrics.Timer(metrics.SessionInvalidate).ObserveN(time.Since(now), len(ids))
	}
	if err != nil {
		if ctx.Err() == nil {
			l.Log.Error("failed to end sessions whose TTL expired; retrying", zap.Int("sessions", len(ids)), zap.Error(err))
		}
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		delete(l.leases, id)
		l.Log.Debug("session TTL expired", zap.String("session", id))
	}
	return true
}
