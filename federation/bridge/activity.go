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
	// settleTime is how long polling continues after a change. It covers the pause between two blocking queries, during which a
	// further change is not seen.
	settleTime = 2 * pingInterval
	// maxSkipped is how many polls in a row a service may skip while the followed cluster is unchanged. An occasional poll is
	// needed to catch changes that advance no index, such as new permissions of the token.
	maxSkipped = 59
)

// activity tracks when the followed cluster last changed. A service's health response consists of nodes, services and checks, so it
// is unchanged as long as the indexes of those three lists are unchanged. activity is guarded by follower.mu.
type activity struct {
	last    time.Time // when the index of a list last changed
	watched *session  // the session in which watchChecks last succeeded; nil after a failure
}

// watchChecks records in f.activity when the followed cluster's checks change, until ctx is done. It needs only the index, so it
// uses a filter that matches no check. Failures are not reported, because their only effect is that no polls are skipped.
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

// skipPoll reports whether a poll can be skipped because the followed cluster has not changed since the last read.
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
