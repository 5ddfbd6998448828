package observe

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/sleep"
)

const (
	// retryFirst and retryMost are the initial and maximum backoff between connection attempts.
	retryFirst = 250 * time.Millisecond
	retryMost  = 10 * time.Second
)

// tap sends exchanges to a dnstap receiver.
type tap struct {
	cfg      Tap
	identity string
	version  string
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	log      *zap.Logger
	*queue

	frame, message []byte // reusable encoding buffers
}

// run connects and sends exchanges until ctx is done. While there is no receiver, the oldest
// exchanges stay in the queue.
func (t *tap) run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		f, err := t.connect(ctx)
		if err == nil {
			t.log.Info("connected to the dnstap receiver", zap.String("socket", t.cfg.Socket))
			failures = 0
			err = t.send(f, ctx.Done())
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		failures++
		if failures == 1 {
			t.log.Warn("could not send dnstap messages; retrying until a receiver listens on the socket",
				zap.String("socket", t.cfg.Socket), zap.Error(err))
		}
		sleep.For(ctx, sleep.Doubled(failures, retryFirst, retryMost))
	}
}

func (t *tap) connect(ctx context.Context) (*frames, error) {
	ctx, cancel := context.WithTimeout(ctx, tapTimeout)
	defer cancel()
	c, err := t.dial(ctx, "unix", t.cfg.Socket)
	if err != nil {
		return nil, err
	}
	cut := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { // Close must not wait for the handshake
		_ = c.SetDeadline(time.Unix(1, 0))
		close(cut)
	})
	f, err := handshake(c)
	if !stop() {
		<-cut // wait for the callback, so it cannot override the deadlines of the final flush
	}
	if err != nil {
		_ = c.Close() // the handshake error takes precedence
		return nil, err
	}
	return f, nil
}

// send writes exchanges until done is closed, then drains the queue. Frames still buffered after
// an error are not counted as dropped, because some of them may have been delivered.
func (t *tap) send(f *frames, done <-chan struct{}) error {
	for {
		var e *Exchange
		select {
		case e = <-t.ch:
		default:
			if err := f.flush(); err != nil {
				_ = f.c.Close() // the flush error takes precedence
				return err
			}
			select {
			case e = <-t.ch:
			case <-done:
				return f.finish()
			}
		}
		err := t.write(f, e)
		t.release(e, err == nil)
		if err != nil {
			_ = f.c.Close() // the write error takes precedence
			return err
		}
	}
}

func (t *tap) write(f *frames, e *Exchange) error {
	for _, reply := range []bool{false, true} {
		if reply && len(e.Reply) == 0 {
			continue
		}
		t.message = appendMessage(t.message[:0], e, reply)
		t.frame = appendTap(t.frame[:0], t.identity, t.version, t.message)
		if err := f.write(t.frame); err != nil {
			return err
		}
	}
	return nil
}
