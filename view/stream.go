package view

import (
	"context"
	"errors"
	"io"
	"sync"
)

// Stream sends and receives values. Recv returns io.EOF after the other side has closed
// the stream. Close unblocks Send and Recv.
type Stream interface {
	Send(v any) error
	Recv(into any) error
	Close() error
}

// ServeStream serves a session over c until either side ends it, and closes c. The subscribe function opens the session, as
// Feed.Subscribe does. Only agents that run earlier releases subscribe this way; see rpc.ViewSubscribe.
func ServeStream(ctx context.Context, c Stream, subscribe func(ctx context.Context, wake func()) (Subscriber, error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s, err := newPolled(ctx, DefaultFeedConfig().Heartbeat, func(wake func()) (Subscriber, error) { return subscribe(ctx, wake) })
	if err != nil {
		return errors.Join(err, c.Close())
	}
	var wg sync.WaitGroup
	var cerr error
	wg.Go(func() { // unblocks a Send to a subscriber that does not read
		select {
		case <-s.Done():
		case <-ctx.Done():
		}
		cerr = c.Close()
	})
	wg.Go(func() {
		for {
			var a Ask
			err := c.Recv(&a)
			if err == nil {
				a.Subject = a.Subject.FromLegacy()
				err = s.Send(a)
			}
			if err != nil {
				cancel(err)
				return
			}
		}
	})
	for {
		var e Event
		if e, err = s.Recv(); err != nil {
			break
		}
		if err = sendLegacy(c, e); err != nil {
			break
		}
	}
	_ = s.Close() // never fails
	wg.Wait()
	if cause, refused := context.Cause(ctx), s.Refused(); refused != nil {
		err = refused
	} else if cause != nil {
		err = cause // report the root cause rather than the resulting send error
	}
	if errors.Is(err, io.EOF) {
		return nil // the subscriber closed the stream
	}
	return errors.Join(err, cerr)
}
