//go:build linux

package main

import (
	"context"
	"io"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// watchers parks blocking queries for a path, and wakes them with a change at most once a second. Each change waits until all
// watchers have received the one before. Each reply counts as an operation.
func (t *trial) watchers(count int, a *agent, path string, change func() operation) error {
	e, writer := t.api(a), t.api(t.leader)
	var start string
	err := retry(patience, func(ctx context.Context) (err error) {
		start, err = e.do(ctx, get(path), io.Discard)
		return err
	})
	if err != nil {
		return err
	}

	// Connections are opened a few at a time, so that this preparation is no load of its own.
	opening := make(chan struct{}, 32)
	var woken atomic.Int64
	for range count {
		opening <- struct{}{}
		t.bystanders.Go(func() {
			t.watch(e, path, start, &woken, func() { <-opening })
		})
	}
	for range cap(opening) {
		opening <- struct{}{}
	}

	t.every(time.Second, func(int) {
		woken.Store(0)
		changed := t.send(writer, transaction(change()))
		for changed && woken.Load() < int64(count) {
			changed = sleep(t.requests, 10*time.Millisecond)
		}
	})
	return nil
}

// watch follows a path until the requests are cancelled. It calls parked once, when its first request is written or has failed.
func (t *trial) watch(e endpoint, path, index string, woken *atomic.Int64, parked func()) {
	parked = sync.OnceFunc(parked)
	defer parked()
	ctx := httptrace.WithClientTrace(t.requests, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { parked() }})
	for ctx.Err() == nil {
		next, err := e.do(ctx, get(path+"?index="+index), io.Discard)
		parked()
		if t.succeeded(err) && next != index {
			index = next
			woken.Add(1)
			t.done.Add(1)
		}
	}
}
