package ui

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

// watch waits until data on a page changes.
type watch func(ctx context.Context) error

// readLive performs a read RPC and adds a watch so that pg updates when the result changes.
func readLive[Req, Resp any, P edge.Reply[Resp]](c *call, pg *page, m rpc.Method[Req, Resp], in *Req) (*Resp, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, m, in)
	if err != nil {
		return nil, err
	}
	addWatch(c, pg, m, *in, P(out).Meta())
	return out, nil
}

// addWatch adds a watch to pg that repeats the request as a blocking query from got.Index.
func addWatch[Req, Resp any](c *call, pg *page, m rpc.Method[Req, Resp], in Req, got *rpc.ReadMeta) {
	pg.Filtered = pg.Filtered || got.Filtered
	pg.Leaderless = pg.Leaderless || (got.Consistency == rpc.Stale && !got.KnownLeader)
	opts := rpc.ReadOf(&in)
	opts.MinIndex, opts.MaxWait = max(got.Index, 1), liveWait
	if pg.Leaderless {
		opts.MaxWait = serversInterval // poll, because electing a leader does not change the index
	}
	caller := c.Caller
	pg.watches = append(pg.watches, func(ctx context.Context) error {
		_, err := rpc.Call(ctx, caller, m, new(in)) // copy the request, since viewers share the watch
		return err
	})
}

// live serves a long poll. It sends the page once its content differs from what the browser
// shows, or status 204 if nothing changes within liveWait.
func (a *app) live(c *call) (any, error) {
	if a.waiting.Add(1) > maxLive {
		a.waiting.Add(-1)
		return nil, edge.Failed(http.StatusServiceUnavailable,
			"too many open web pages wait for updates; close some of them, or reload this one for changes")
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
	sleep.For(ctx, liveInterval) // throttle, because the script polls again immediately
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

// update sets the headers of a live update response and returns its body. The status is 200
// even if the page shows an error.
func (c *call) update(d *renderedPage) edge.Raw {
	h := c.w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("X-Live", d.hash)
	if d.outage() && !d.headline {
		h.Set("X-Outage", text(int(time.Since(d.began).Seconds()))) // tells the script to keep the current content
	}
	return slices.Concat(d.alarm, d.body)
}

// wait blocks until the page's data changes, its polling interval elapses, or ctx is done.
func (pg *page) wait(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, w := range slices.Concat(pg.watches, []watch{pg.recheck}) {
		wg.Go(func() {
			if err := w(ctx); err != nil {
				sleep.For(ctx, liveRetry) // the next rendering shows the error
			}
			cancel()
		})
	}
	every := pg.interval
	if (every == 0 && len(pg.watches) == 0) || pg.outage() {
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
