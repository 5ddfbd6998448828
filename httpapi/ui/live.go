package ui

import (
	"context"
	"net/http"
	"sync"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// watch waits until data on a page changes.
type watch func(ctx context.Context) error

// follow performs a read and adds a watch on its result to the page.
func follow[Req, Resp any](c *call, pg *page, m rpc.Method[Req, Resp], in *Req, meta func(*Resp) *rpc.ReadMeta) (*Resp, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, m, in)
	if err != nil {
		return nil, err
	}
	addWatch(c, pg, m, *in, meta(out))
	return out, nil
}

// addWatch adds a blocking query for changes after a result to the page.
func addWatch[Req, Resp any](c *call, pg *page, m rpc.Method[Req, Resp], in Req, got *rpc.ReadMeta) {
	pg.Filtered = pg.Filtered || got.Filtered
	pg.Leaderless = pg.Leaderless || got.Consistency == rpc.Stale && !got.KnownLeader
	opts := rpc.ReadOf(&in)
	opts.MinIndex, opts.MaxWait = max(got.Index, 1), liveWait
	if pg.Leaderless {
		opts.MaxWait = serversInterval // an election changes no index
	}
	caller := c.Caller
	pg.watches = append(pg.watches, func(ctx context.Context) error {
		_, err := rpc.Call(ctx, caller, m, new(in)) // a copy, since viewers share the watch
		return err
	})
}

// live sends the page when it differs from what the script shows, or status 204 after
// liveWait.
func (a *app) live(c *call) (any, error) {
	if a.waiting.Add(1) > maxLive {
		a.waiting.Add(-1)
		return nil, edge.Failed(http.StatusServiceUnavailable, "too many open web pages wait for updates; close some of them, or reload this one for changes")
	}
	defer a.waiting.Add(-1)
	seen := c.q.Get(".live")
	c.q.Del(".live")
	ctx, cancel := context.WithTimeout(c.r.Context(), liveWait)
	defer cancel()
	c = c.with(ctx)
	if seen == liveNew {
		d, err := c.draw()
		if err != nil {
			return nil, err
		}
		return c.update(d), nil
	}
	shared, leave := a.drawings.join(c.viewKey())
	defer leave()
	since := time.Now()
	sleep.For(ctx, liveInterval) // the script sends the next request immediately
	for {
		d, err := shared.after(ctx, since, c.draw)
		switch {
		case err != nil:
			return nil, err
		case d == nil:
			return edge.WithCode(http.StatusNoContent, nil), nil
		case d.hash != seen:
			return c.update(d), nil
		}
		d.wait(ctx)
		since = d.began
	}
}

// update returns a live update. Its status is 200 even if the page shows an error.
func (c *call) update(d *drawing) edge.Raw {
	h := c.w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("X-Live", d.hash)
	if d.outage() {
		h.Set("X-Outage", text(int(time.Since(d.began).Seconds()))) // the script keeps what it shows
	}
	return d.body
}

// wait returns when data on the page changes.
func (pg *page) wait(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, w := range pg.watches {
		wg.Go(func() {
			if err := w(ctx); err != nil {
				sleep.For(ctx, liveRetry) // the next rendering shows the error
			}
			cancel()
		})
	}
	every := pg.interval
	if every == 0 && len(pg.watches) == 0 || pg.outage() {
		every = liveRetry
	}
	if every > 0 {
		wg.Go(func() {
			sleep.For(ctx, every)
			cancel()
		})
	}
	wg.Wait()
}
