package push

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// Pool opens a server's sessions at other servers, over one shared connection to each.
type Pool struct {
	client    *Client
	heartbeat time.Duration
	life      context.Context
	end       context.CancelFunc
	wg        sync.WaitGroup

	mu      sync.Mutex
	conns   map[string]*sharedClient
	dialing map[string]*dialAttempt
}

// dialAttempt is an attempt to connect, for which other sessions wait.
type dialAttempt struct {
	done chan struct{}
	err  error // why the dial failed; nil if it succeeded or was canceled
}

// Dial connects to one server.
type Dial func(context.Context) (net.Conn, error)

// NewPool returns a Pool that requests heartbeats at the given interval.
func (cl *Client) NewPool(heartbeat time.Duration) *Pool {
	p := &Pool{client: cl, heartbeat: heartbeat, conns: map[string]*sharedClient{}, dialing: map[string]*dialAttempt{}}
	p.life, p.end = context.WithCancel(context.Background())
	return p
}

// Close closes the shared connections, which ends their sessions.
func (p *Pool) Close() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.wg.Wait()
}

// LastHeard returns when the server that key identifies last sent something, or zero if there is no shared connection to it.
func (p *Pool) LastHeard(key string) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[key]
	if c == nil {
		return time.Time{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heard
}

// Open starts a session at the server that key identifies. The session ends when ctx is done. The errors are those of dial and of
// Client.Open.
func (p *Pool) Open(ctx context.Context, key string, dial Dial, r Request) (view.Session, error) {
	for {
		p.mu.Lock()
		c, d := p.conns[key], p.dialing[key]
		if c != nil && c.usableFor(r) {
			p.mu.Unlock()
			return c.open(ctx, r)
		}
		if d == nil {
			d = &dialAttempt{done: make(chan struct{})}
			p.dialing[key] = d
			p.mu.Unlock()
			return p.connect(ctx, key, dial, r, d)
		}
		p.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil, fault.With(fault.Unavailable, context.Cause(ctx))
		case <-d.done:
		}
		if d.err != nil {
			return nil, d.err
		}
	}
}

func (p *Pool) handshake(ctx context.Context, dial Dial, r Request) (*Session, error) {
	c, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	return p.client.open(ctx, c, r, p.heartbeat, true)
}

// connect dials a server and opens a shared connection with its first session.
func (p *Pool) connect(ctx context.Context, key string, dial Dial, r Request, d *dialAttempt) (view.Session, error) {
	var first *sharedSession
	s, err := p.handshake(ctx, dial, r)
	p.mu.Lock()
	switch {
	case err == nil && (p.life.Err() != nil || !s.stop()):
		err = errors.Join(errSharedClosed, s.Close())
	case err == nil:
		first = p.add(key, s, r)
	case ctx.Err() == nil:
		d.err = err
	}
	delete(p.dialing, key)
	close(d.done)
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return first.await(ctx)
}

// add makes s the shared connection to a server, and closes any previous one. It returns the first session, which the hello has
// requested. The caller holds p.mu.
func (p *Pool) add(key string, s *Session, r Request) *sharedSession {
	if old := p.conns[key]; old != nil {
		old.end()
	}
	c := newSharedClient(p.life, s, p.heartbeat)
	first := c.add(r)
	p.conns[key] = c
	p.wg.Go(func() {
		c.run()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.conns[key] == c {
			delete(p.conns, key)
		}
	})
	return first
}
