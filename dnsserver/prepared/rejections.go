package prepared

import (
	"context"
	"errors"
	"fmt"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
)

// rejection is an error that a repetition does not cure, above all that of a result which is too large. It is no outage, so the cached
// result must go: it would keep removed instances for ever.
type rejection struct {
	err error
	at  time.Time
}

func isRejection(err error) bool { return errors.Is(err, fault.Invalid) }

// sparing returns a Fetch that repeats a rejection for Config.RetryAfter, because a large result costs the servers much.
func (c *Cache) sparing(fetch Fetch) Fetch {
	return func(ctx context.Context, ask authdns.PreparedQuery, after uint64) (Answer, error) {
		k := key{ask.Datacenter, ask.Name}
		c.mu.Lock()
		last, rejected := c.rejections[k]
		c.mu.Unlock()
		if rejected && time.Since(last.at) < c.cfg.RetryAfter {
			return Answer{}, last.err
		}
		a, err := fetch(ctx, ask, after)
		if !isRejection(err) {
			return a, err
		}
		err = fmt.Errorf("prepared query %q: %w", ask.Name, err)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.rejections) >= c.cfg.Names {
			clear(c.rejections)
		}
		c.rejections[k] = rejection{err, time.Now()}
		return a, err
	}
}
