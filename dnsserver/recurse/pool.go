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
	// maxConns is the maximum number of connections per upstream that accept new queries.
	maxConns = 64
	// maxOpen is the maximum number of open connections per upstream, including retired connections with queries in progress.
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
	roundTrip(ctx context.Context, wire []byte) ([]byte, error)
	// closed reports whether the connection has ended.
	closed() bool
	close()
}

// pool holds the connections to one upstream.
type pool struct {
	mu     sync.Mutex
	conns  []*conn
	serial bool // the server speaks HTTP/1.1, which carries one query at a time
}

// conn is a connection of a pool.
type conn struct {
	trust *trust
	ready chan struct{} // closed when session or err is set
	wake  chan struct{} // tells Recursor.keep that the last user of a retired connection has left

	// The pool's mutex guards the other fields.
	session   session
	err       error
	users     int
	retired   bool // the connection accepts no new queries
	usedAt    time.Time
	repliedAt time.Time
}

// overPool sends a query to an encrypted upstream. It retries on another connection if the server closes the first connection. It
// also retries if the first connection has received no reply halfway to the deadline, and then returns whichever reply arrives
// first.
func (x exchange) overPool(ctx context.Context, packed []byte) ([]byte, error) {
	type outcome struct {
		wire  []byte
		err   error
		retry bool
	}
	ctx, cancel := context.WithDeadline(ctx, x.end)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	p := &x.u.pool
	outcomes := make(chan outcome, maxTries)
	tries, running := 0, 0
	try := func() *conn {
		c := x.r.take(x.u)
		tries++
		running++
		wg.Go(func() {
			var o outcome
			defer func() { outcomes <- o }()
			defer x.r.recovered(x.q.Question.Name, &o.err)
			o.wire, o.retry, o.err = x.useConn(ctx, c, packed)
		})
		return c
	}
	sent := time.Now()
	first := try()
	half := time.NewTimer(time.Until(x.end) / 2)
	defer half.Stop()
	for {
		select {
		case o := <-outcomes:
			running--
			switch {
			case o.retry && tries < maxTries:
				try()
			case o.err == nil || running == 0:
				return o.wire, o.err
			}
		case <-half.C:
			if tries == 1 && p.retireSilent(first, sent) {
				try()
			}
		}
	}
}

// useConn sends a query on c, which must come from take, and then releases c. The retry result is true if the query failed but may
// succeed on another connection.
func (x exchange) useConn(ctx context.Context, c *conn, packed []byte) (wire []byte, retry bool, err error) {
	p := &x.u.pool
	defer p.release(c)
	select {
	case <-c.ready:
	case <-ctx.Done():
		return nil, false, fmt.Errorf("no TLS connection: %w", ctx.Err())
	}
	if c.err != nil {
		return nil, false, c.err
	}
	x.r.count.sent.Add(1)
	wire, err = c.session.roundTrip(ctx, packed)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		c.repliedAt = time.Now()
	case ctx.Err() != nil:
		err = ctx.Err()
	case !errors.Is(err, errGarbage):
		c.retired, retry = true, !c.repliedAt.IsZero()
	}
	return wire, retry, err
}

// take returns the first connection that has room for a query. It opens one if there is none.
func (r *Recursor) take(u *remote) *conn {
	p, t := &u.pool, r.settings.Load().trust
	p.mu.Lock()
	defer p.mu.Unlock()
	room := queriesPerConn
	if p.serial {
		room = 1
	}
	var best *conn
	inUse := 0
	for _, c := range p.conns {
		if c.trust != t || c.session != nil && c.session.closed() {
			c.retire()
		}
		if c.retired {
			continue
		}
		inUse++
		if best == nil || best.users >= room && c.users < best.users {
			best = c
		}
	}
	if best == nil || best.users >= room && inUse < maxConns && len(p.conns) < maxOpen {
		best = r.addConn(u, t)
	}
	best.users++
	return best
}

var errNoConn = fmt.Errorf("%d connections to the server are open, and none takes queries", maxOpen)

// addConn starts to open a connection. The caller must hold the pool's mutex.
func (r *Recursor) addConn(u *remote, t *trust) *conn {
	c := &conn{trust: t, ready: make(chan struct{}), wake: make(chan struct{}, 1), usedAt: time.Now()}
	switch {
	case len(u.pool.conns) >= maxOpen:
		c.err = errNoConn
	case r.spawn(func() { r.keep(u, c) }):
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
	c.session, c.err = s, err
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
		if c.users == 0 {
			left -= time.Since(c.usedAt)
		}
		if done = r.ctx.Err() != nil || err != nil || c.users == 0 && c.retired || left <= 0; done {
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
	if c.users == 0 {
		notify.Signal(c.wake)
	}
}

func (p *pool) release(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	c.usedAt = time.Now()
	if c.retired {
		c.retire()
	}
}

// retireSilent retires c if it is established but has received no reply since the given time. It reports whether c was retired.
func (p *pool) retireSilent(c *conn, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	silent := c.session != nil && !c.repliedAt.After(since)
	if silent {
		c.retire()
	}
	return silent
}
