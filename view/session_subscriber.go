package view

import (
	"context"
	"time"

	"consul.internal/internal/notify"
)

// Subscriber is the server's side of a session. It has no goroutine, and Next never
// blocks. A transport can serve thousands of them with a few goroutines.
type Subscriber interface {
	// Send starts or stops a subscription. It may block while the Ask's ACL token is resolved.
	Send(Ask) error
	// Next returns the next event, or ok == false if there is none. Setting beat requests a
	// heartbeat, which is returned after all earlier changes. When there is no event, the transport
	// should retry once the session's wake function is called or the returned time, if nonzero,
	// is reached.
	Next(beat bool) (e Event, ok bool, again time.Time, err error)
	// Renew moves the subscriptions with the secret from to the secret to, whose rights apply from the next change of the ACLs.
	Renew(from, to string)
	// Done returns a channel that is closed when the session ends.
	Done() <-chan struct{}
	// Refused returns why the server ended the session, or nil.
	Refused() error
	Close() error
}

// pollSession adapts a Subscriber to the Session interface by adding a blocking Recv.
type pollSession struct {
	Subscriber
	ctx      context.Context
	woken    chan struct{} // signaled by the wake callback; capacity 1
	interval time.Duration
	nextBeat time.Time
}

// newPollSession opens a Subscriber and wraps it in a Session that emits heartbeats at the given
// interval.
func newPollSession(ctx context.Context, every time.Duration, open func(wake func()) (Subscriber, error)) (*pollSession, error) {
	p := &pollSession{ctx: ctx, woken: make(chan struct{}, 1), interval: every, nextBeat: time.Now()}
	s, err := open(func() {
		notify.Signal(p.woken)
	})
	if err != nil {
		return nil, err
	}
	p.Subscriber = s
	return p, nil
}

// Recv waits for the next event.
func (p *pollSession) Recv() (Event, error) {
	var timer *time.Timer
	for {
		now := time.Now()
		e, ok, again, err := p.Next(!now.Before(p.nextBeat))
		if err != nil || ok {
			if e.Heartbeat {
				p.nextBeat = now.Add(p.interval)
			}
			return e, err
		}
		if again.IsZero() || p.nextBeat.Before(again) {
			again = p.nextBeat
		}
		if timer == nil {
			timer = time.NewTimer(time.Until(again))
			defer timer.Stop()
		} else {
			timer.Reset(time.Until(again))
		}
		select {
		case <-p.woken:
		case <-timer.C:
		case <-p.Done():
		case <-p.ctx.Done():
			_ = p.Close() // never fails; Next returns the cause
		}
	}
}

// Ping does nothing, because a session inside the process cannot be cut off.
func (p *pollSession) Ping() error { return nil }

func (p *pollSession) Peer() Peer { return Peer{} }

// Responsive reports false, because there is no connection.
func (p *pollSession) Responsive() bool { return false }

// sessionOf converts p to a Session, avoiding a typed nil when err is non-nil.
func sessionOf(p *pollSession, err error) (Session, error) {
	if err != nil {
		return nil, err
	}
	return p, nil
}
