package bridge

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/sleep"
	"go.uber.org/zap"
)

const (
	// recentChange is how long after a change a service has priority for a blocking query.
	recentChange = 10 * time.Minute
	// throttleLife is how long the number of blocking queries stays reduced after a status 429.
	throttleLife = 5 * time.Minute
	// fromLeader is the query parameter that overrides the followed cluster's discovery_max_stale. Without it, a lagging server may
	// answer, and its lower index would be mistaken for a snapshot restore.
	fromLeader = "leader"
)

// watch keeps the result of one path up to date. follower.mu guards the fields below decode.
type watch struct {
	object string // name used in logs and problem reports
	path   string
	list   bool // true for the node and service lists, which always get a blocking query
	// decode parses and validates a response that differs from the previous one. The returned store
	// function is called with follower.mu held.
	decode func(body []byte, filtered bool) (store func(), warning, err error)

	due      deadline // when the result becomes stale; set only while it is unconfirmed
	tried    bool     // a request has succeeded, or has failed with a persistent error
	read     uint64   // sequence number of the last response, from follower.answers
	size     int
	modified time.Time // when an answer last differed from the one before
	dropped  bool      // the service no longer exists
}

// reader holds the state private to the goroutine that runs a watch.
type reader struct {
	*follower
	*watch
	in       *session
	index    uint64 // last X-Consul-Index seen in this session; 0 forces a non-blocking read
	sum      [sha256.Size]byte
	filtered bool
	warning  error     // non-fatal problem found in the last response
	asked    time.Time // when the last request began
	skipped  int       // polls skipped since the last request
}

// keep keeps w up to date until ctx is done, retrying failed requests with backoff.
func (f *follower) keep(ctx context.Context, w *watch) {
	r := &reader{follower: f, watch: w}
	for backoff := minPause; ; {
		s := f.awaitSession(ctx)
		if s == nil {
			return
		}
		if s != r.in {
			r.in, r.index, backoff = s, 0, minPause
		}
		both, cancel := context.WithCancel(s.ctx)
		stop := context.AfterFunc(ctx, cancel)
		for both.Err() == nil {
			if err := r.next(both); err == nil {
				backoff = minPause
			} else if both.Err() == nil {
				r.fail(err, backoff == maxBackoff)
				backoff = min(4*backoff, maxBackoff)
				sleep.For(both, sleep.Jitter(backoff))
			}
		}
		stop()
		cancel()
	}
}

// next fetches one response. With no known index it reads immediately. Otherwise it uses a blocking
// query if the limit allows, and falls back to polling.
func (r *reader) next(ctx context.Context) error {
	if r.index > 0 {
		if r.beginBlocking() {
			defer r.endBlocking()
			began, before := time.Now(), r.sum
			err := r.request(ctx, fmt.Sprintf("&index=%d&wait=%s", r.index, blockingWait), blockingWait+requestTimeout)
			pause := minPause
			if err == nil && r.sum == before {
				pause = pingInterval // unchanged result: the query did not block, or an unrelated change woke it
			}
			if err == nil {
				sleep.For(ctx, pause-time.Since(began))
			}
			return err
		}
		interval := r.pollInterval()
		if !sleep.For(ctx, interval-rand.N(interval/8)) {
			return ctx.Err()
		}
		if r.skipPoll() {
			return nil
		}
	}
	r.mu.Lock()
	r.due.set(time.Now().Add(staleAfter), r.changed)
	r.mu.Unlock()
	if !r.list { // slow services must not delay the lists
		select {
		case r.reads <- struct{}{}:
			defer func() { <-r.reads }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	sleep.For(ctx, r.pause())
	return r.request(ctx, "", requestTimeout)
}

// request reads r.path with params appended to the query string, and stores the response.
func (r *reader) request(ctx context.Context, params string, limit time.Duration) error {
	r.asked, r.skipped = time.Now(), 0
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var body json.RawMessage
	meta, err := r.in.agent.Do(bounded, http.MethodGet, r.path+"?"+fromLeader+params, nil, &body)
	if err != nil {
		return err
	}
	var store func()
	sum, warning := sha256.Sum256(body), r.warning
	if sum != r.sum || meta.Filtered != r.filtered {
		if store, warning, err = r.decode(body, meta.Filtered); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := ctx.Err(); err != nil || r.dropped {
		return err // discard a response that arrives after its session or watch has ended
	}
	if store != nil {
		if r.total-r.size+len(body) > maxBytes {
			return fmt.Errorf("the catalog is larger than %d MiB: use a token that reads fewer services", maxBytes>>20)
		}
		if r.read > 0 {
			r.modified = time.Now()
		}
		r.total += len(body) - r.size
		r.size, r.sum, r.filtered, r.warning = len(body), sum, meta.Filtered, warning
		store()
	}
	if store != nil || r.due.passed() {
		r.changed()
	}
	r.due.clear()
	r.answers++
	r.tried, r.read = true, r.answers
	r.problems.set(r.object, warning)
	if r.list && (store != nil || meta.Index != r.index) {
		r.activity.last = time.Now()
	}
	r.advance(max(meta.Index, 1))
	return nil
}

// advance records a response's index. If the index went backwards, other blocking queries may be
// waiting for indexes far in the future, so it restarts all watches. r.mu must be held.
func (r *reader) advance(index uint64) {
	if index < r.index && time.Since(r.rewound) > blockingWait {
		r.rewound = time.Now()
		r.problems.log.Info("the index of a followed datacenter went backwards, as after a restore; all its names are read again",
			zap.String("object", r.object), zap.Uint64("from", r.index), zap.Uint64("to", index))
		r.endSession()
	}
	r.index = index
}

// fail records a failed request. The repeated argument is true if the request has been failing for several seconds in this session.
func (r *reader) fail(err error, repeated bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A broken connection or an invalid token affects every service, so only the list watches report it.
	if r.list || (!r.names.due.passed() && (r.due.passed() || consulhttp.Status(err).Code != 0)) {
		r.problems.set(r.object,
			fmt.Errorf("could not read from the followed datacenter; retrying, and known names are answered as stale: %w", err))
	}
	r.throttle(err)
	r.due.set(r.alive.at, r.changed)
	// Count the request as tried only if the failure is persistent. A transient failure must not let the copy count as fully loaded
	// while this result is missing.
	forbidden := refuses(err) && consulhttp.Status(err).Code == http.StatusForbidden
	lasting := repeated || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errFiltered) || forbidden
	r.index = 0
	if !r.tried && lasting {
		r.tried = true
		r.changed()
	}
}

// throttle pauses all reads and halves the blocking query limit if err is an HTTP 429.
// f.mu must be held.
func (f *follower) throttle(err error) {
	status, now := consulhttp.Status(err), time.Now()
	if status.Code == http.StatusTooManyRequests && now.After(f.pausedUntil) {
		f.pausedUntil, f.reduced = now.Add(max(status.RetryAfter, pingInterval)), f.blockingLimit()/2
	}
}

// pause returns the time remaining in the pause that follows an HTTP 429, or 0.
func (f *follower) pause() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return max(0, time.Until(f.pausedUntil))
}

// blockingLimit returns the current limit on blocking service queries. f.mu must be held.
func (f *follower) blockingLimit() int {
	if time.Since(f.pausedUntil) < throttleLife {
		return f.reduced
	}
	return f.cfg.share(maxBlocking) - 3 // reserve one each for the lists of nodes, services and checks
}

// beginBlocking tries to reserve a blocking query slot and reports whether it succeeded. If slots are
// scarce, the last tenth is kept for recently changed services, which gradually displace idle ones.
func (r *reader) beginBlocking() bool {
	if r.list {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	limit := r.blockingLimit()
	if len(r.services) > limit && time.Since(r.modified) > recentChange {
		limit -= limit / 10
	}
	if r.blocking >= limit {
		return false
	}
	r.blocking++
	return true
}

func (r *reader) endBlocking() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.list {
		r.blocking--
	}
}

func (f *follower) pollInterval() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return max(pingInterval, time.Duration(len(f.services)-f.blocking)*time.Second/time.Duration(f.cfg.share(pollRate)))
}
