package durable

import (
	"context"
	"time"
)

// RetryPause is the pause before a failed write is repeated. A file that is saved only when its content changes would otherwise
// stay outdated after the disk has space again.
const RetryPause = 5 * time.Second

// RetryTimer returns a channel that fires when a failed write is due again. It returns nil, which blocks, if no write has failed.
func RetryTimer(failed bool) <-chan time.Time {
	if !failed {
		return nil
	}
	return time.After(RetryPause)
}

// Retry repeats a write that has just failed, until it succeeds or ctx is done.
func Retry(ctx context.Context, write func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(RetryPause):
		}
		if write() == nil {
			return
		}
	}
}
