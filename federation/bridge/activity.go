package bridge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"consul.internal/internal/sleep"
)

const (
	// settleTime is how long polling goes on after a change. It covers the pause between two blocking
	// queries, during which a further change is not seen.
	settleTime = 2 * pingInterval
	// maxSkipped is the number of successive polls that a service skips while the source is quiet. The
	// next one finds changes that no index shows, such as new rights of the token.
	maxSkipped = 59
)

// activity tells when the source last changed. A service's answer consists of nodes, services and
// checks, so it stays the same while the indexes of these three lists do. follower.mu guards it.
type activity struct {
	last    time.Time // when the index of a list last changed
	watched *session  // the session in which the index of the checks is known, or nil
}

// watchChecks records changes of the source's checks until ctx is done. It needs only their index,
// so its filter matches none. A failure is no problem to report: services are then always polled.
func (f *follower) watchChecks(ctx context.Context) {
	path := "/v1/health/state/any?" + fromLeader + "&filter=" + url.QueryEscape(`CheckID == ""`)
	for s := f.awaitSession(ctx); s != nil; s = f.awaitSession(ctx) {
		for index := uint64(0); s.ctx.Err() == nil; {
			next := time.Now().Add(pingInterval)
			bounded, cancel := context.WithTimeout(s.ctx, blockingWait+requestTimeout)
			var list []json.RawMessage
			meta, err := s.agent.Do(bounded, http.MethodGet, fmt.Sprintf("%s&index=%d&wait=%s", path, index, blockingWait), nil, &list)
			cancel()
			f.mu.Lock()
			f.throttle(err)
			f.activity.watched = s
			if err != nil || list == nil || meta.Index == 0 {
				f.activity.watched, meta.Index, next = nil, 0, time.Now().Add(maxBackoff)
			}
			if meta.Index != index {
				f.activity.last = time.Now()
			}
			f.mu.Unlock()
			index = meta.Index
			sleep.For(s.ctx, max(time.Until(next), f.pause()))
		}
	}
}

// skipPoll reports whether a poll is needless, because the source has not changed since the last read.
func (r *reader) skipPoll() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.activity.watched == r.in && r.names.due.at.IsZero() && r.machines.due.at.IsZero()
	if !known || r.skipped >= maxSkipped || r.asked.Before(r.activity.last.Add(settleTime)) {
		return false
	}
	r.skipped++
	return true
}
