package recurse

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/upstream"
)

// This file shares the connections to an encrypted upstream among queries.

const (
	// maxConns is the maximum number of connections per upstream that accept new queries and are not stalled.
	maxConns = 64
	// maxOpen is the maximum number of open connections per upstream, including stalled and retired ones.
	maxOpen = 4 * maxConns
	// queriesPerConn is the number of queries in progress at which another connection is opened. HTTP/2 servers allow at least as
	// many (RFC 9113, section 6.5.2).
	queriesPerConn = 100
	// connIdle is how long an unused connection stays open.
	connIdle = 30 * time.Second
	// leastHandshake is the minimum timeout of a TLS handshake, even if Config.Timeout is shorter. A handshake that outlasts its
	// query still provides a connection for later queries.
	leastHandshake = 5 * time.Second
	// distrustFor is how long a certificate verification error is cached. During this time, queries fail without a new handshake.
	distrustFor = time.Second
	// maxTries is the maximum number of connections on which one query is sent.
	maxTries = 4
)

// session is an established connection that carries concurrent queries.
type session interface {
	// roundTrip returns the reply to a message. An error that wraps errGarbage leaves the session usable.
	roundTrip(ctx context.Context, wire []byte) (response, error)
	// closed reports whether the connection has ended.
	closed() bool
	close()
}

// response is the reply that a session has received.
type response struct {
	wire []byte
	age  uint32 // the seconds that the reply has spent in an HTTP cache
}

// pool holds the connections to one upstream.
type pool struct {
	mu     sync.Mutex
	conns  []*conn
	serial bool // the server speaks HTTP/1.1, which carries one query at a time
	// overtakes is the highest number of earlier queries that were still unanswered when a reply arrived on their connection.
	overtakes int
	// timedOut holds the first timed-out query of each connection, for as long as the server may still be working on it.
	timedOut []*attempt
}

// conn is a connection of a pool.
type conn struct {
	trust *trust
	ready chan struct{} // closed when session or err is set
	wake  chan struct{} // tells Recursor.keep that the last user of a retired connection has left

	// The pool's mutex guards the other fields.
	session   session
	err       error
	attempts  []*attempt // the queries in progress
	abandoned int        // queries that were given up, and that the server may still work on
	retired   bool       // the connection accepts no new queries
	readyAt   time.Time
	usedAt    time.Time
	repliedAt time.Time
}

// overPool sends a query to an encrypted upstream, and returns the first reply. It sends the query again on another connection:
//   - if the server closes the connection
//   - if the query is overdue, and others may block it
//   - if the connection has received no reply halfway to the deadline
func (x exchange) overPool(ctx context.Context, packed []byte) (response, error) {
	type outcome struct {
		of    *attempt
		got   response
		err   error
		retry bool
	}
	ctx, cancel := context.WithDeadline(ctx, x.end)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	p, from, patience := &x.u.pool, originOf(x.q), x.u.overdueAfter(time.Until(x.end))
	outcomes := make(chan outcome, maxTries)
	tries, running := 0, 0
	var latest, afterSilence *attempt
	try := func(n need) bool {
		a := &attempt{origin: from, patience: patience}
		if tries == maxTries || !x.r.take(x.u, a, n) {
			return false
		}
		latest = a
		tries++
		running++
		wg.Go(func() {
			o := outcome{of: a}
			defer func() { outcomes <- o }()
			defer x.r.recovered(x.q.Question.Name, &o.err)
			o.got, o.retry, o.err = x.useConn(ctx, a, packed)
		})
		return true
	}
	began := time.Now()
	try(need{})
	overdue, half := time.NewTimer(patience), time.NewTimer(time.Until(x.end)/2)
	defer overdue.Stop()
	defer half.Stop()
	for {
		select {
		case o := <-outcomes:
			running--
			if o.retry && running == 0 && try(need{}) {
				overdue.Reset(patience)
			}
			if o.err == nil && o.of == afterSilence {
				p.forgetOvertakes()
			}
			if o.err == nil || running == 0 {
				return o.got, o.err
			}
		case <-overdue.C:
			left, blocked := p.blockedIn(latest)
			if left > 0 {
				overdue.Reset(left)
			}
			if blocked {
				try(need{extra: true})
			}
		case <-half.C:
			if p.retireSilent(latest) && try(need{extra: true, alive: began}) {
				afterSilence = latest
			}
		}
	}
}

// useConn sends a query on the connection that Recursor.take has assigned to attempt a, and then releases it.
// The retry result is true if the query failed but may succeed on another connection.
func (x exchange) useConn(ctx context.Context, a *attempt, packed []byte) (got response, retry bool, err error) {
	p, c := &x.u.pool, a.conn
	defer p.release(a)
	select {
	case <-c.ready:
	case <-ctx.Done():
		return got, false, fmt.Errorf("no TLS connection: %w", ctx.Err())
	}
	if c.err != nil {
		return got, false, c.err
	}
	x.r.count.sent.Add(1)
	got, err = c.session.roundTrip(ctx, packed)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		c.repliedAt = time.Now()
		p.markLive(a.parent)
		if !p.serial {
			p.overtakes = max(p.overtakes, a.sentBefore(a.sentAt().Add(-sendJitter)))
		}
	case ctx.Err() != nil:
		err = ctx.Err()
		p.abandon(a, isTimeout(err))
	case !errors.Is(err, errGarbage):
		c.retired, retry = true, !c.repliedAt.IsZero() || (!a.opened && !a.suspect)
	}
	return got, retry, err
}

// take assigns a connection to attempt a, opening a new one if necessary. It can fail only for an extra attempt.
func (r *Recursor) take(u *remote, a *attempt, n need) bool {
	p, t := &u.pool, r.settings.Load().trust
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		closed := c.session != nil && c.session.closed()
		if c.trust != t || closed || c.abandoned > p.overtakes {
			c.retire()
		}
	}
	a.takenAt = time.Now()
	if a.conn, a.opened = p.choose(a, n); a.opened {
		a.conn = r.addConn(u, t)
	}
	if a.conn == nil {
		return false
	}
	a.conn.attempts = append(a.conn.attempts, a)
	return true
}

var errNoConn = fmt.Errorf("%d connections to the server are open, and none of them accepts queries", maxOpen)

// addConn starts to open a connection. The caller must hold the pool's mutex.
func (r *Recursor) addConn(u *remote, t *trust) *conn {
	c := &conn{trust: t, ready: make(chan struct{}), wake: make(chan struct{}, 1), usedAt: time.Now()}
	switch {
	case len(u.pool.conns) >= maxOpen:
		c.err = errNoConn
	case r.tasks.Go(func() { r.keep(u, c) }):
		u.pool.conns = append(u.pool.conns, c)
		return c
	default:
		c.err = errClosed
	}
	close(c.ready)
	return c
}

// keep runs for the lifetime of c. It opens the connection, and closes it once it is idle or retired.
func (r *Recursor) keep(u *remote, c *conn) {
	p := &u.pool
	ctx, cancel := context.WithTimeout(r.ctx, max(r.settings.Load().cfg.Timeout, leastHandshake))
	s, serial, err := r.open(ctx, u.addr, c.trust)
	cancel()
	idle := connIdle
	_, distrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if distrusted {
		idle = distrustFor
	}
	p.mu.Lock()
	c.session, c.err, c.readyAt = s, err, time.Now()
	if err == nil {
		p.serial = serial
	} else if !distrusted {
		c.retire()
	}
	p.mu.Unlock()
	close(c.ready)
	if err == nil {
		defer s.close()
	}
	timer := time.NewTimer(idle)
	defer timer.Stop()
	for done := false; !done; {
		select {
		case <-r.ctx.Done():
		case <-c.wake:
		case <-timer.C:
		}
		p.mu.Lock()
		left := idle
		if len(c.attempts) == 0 {
			left -= time.Since(c.usedAt)
		}
		drained := len(c.attempts) == 0 && c.retired
		done = r.ctx.Err() != nil || err != nil || drained || left <= 0
		if done {
			c.retired = true
			p.conns = slices.DeleteFunc(p.conns, func(o *conn) bool { return o == c })
		}
		p.mu.Unlock()
		timer.Reset(left)
	}
}

// open connects to an encrypted upstream and verifies its certificate. The serial result is true if the session carries only one
// query at a time (HTTP/1.1).
func (r *Recursor) open(ctx context.Context, a upstream.Address, t *trust) (s session, serial bool, err error) {
	raw, err := r.deps.Dial(ctx, "tcp", a.Addr.String())
	if err != nil {
		return nil, false, err
	}
	c := tls.Client(raw, t.configFor(a))
	if err = c.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the handshake's error takes precedence
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			err = fmt.Errorf("%w; check the name after # in the address, and dns_config.recursor_ca_file", err)
		}
		return nil, false, err
	}
	if a.Transport == upstream.TLS {
		return newTLSSession(c), false, nil
	}
	s, err = newHTTPSession(ctx, c, a)
	return s, c.ConnectionState().NegotiatedProtocol != "h2", err
}

// retire takes a connection out of use. The caller must hold the pool's mutex.
func (c *conn) retire() {
	c.retired = true
	if len(c.attempts) == 0 {
		notify.Signal(c.wake)
	}
}

func (p *pool) release(a *attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := a.conn
	c.attempts = slices.DeleteFunc(c.attempts, func(o *attempt) bool { return o == a })
	c.usedAt = time.Now()
	if c.retired {
		c.retire()
	}
}

// retireSilent retires the connection of attempt a if no reply has arrived on it since the attempt was sent, and reports whether it did.
// A connection that was opened for this attempt is kept, because it has just proved to work.
func (p *pool) retireSilent(a *attempt) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := a.conn
	silent := c.session != nil && !a.opened && !c.repliedAt.After(a.takenAt)
	if silent {
		c.retire()
	}
	return silent
}

// forgetOvertakes makes the pool relearn how many queries the server handles concurrently. Call it when an unresponsive connection has
// delayed a query that the server can answer, because the server may have been replaced by one that handles fewer.
func (p *pool) forgetOvertakes() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overtakes = 0
}
