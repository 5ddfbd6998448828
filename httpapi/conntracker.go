package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync"

	"consul.internal/internal/connlimit"
)

// connTracker cancels read-only requests, which may block for a long time, when the server
// closes. It uses one context per connection, because a per-request context would account for
// half of a blocking query's memory.
type connTracker struct {
	mu      sync.Mutex
	conns   map[net.Conn]*trackedConn
	closing bool
}

// trackedConn holds the cancellation state of one client connection.
type trackedConn struct {
	conn    net.Conn
	limited *connlimit.Conn
	cancel  context.CancelCauseFunc

	mu      sync.Mutex
	reads   bool // the current request is read-only
	closing bool
}

// add starts tracking c and returns a cancelable context for its requests.
func (l *connTracker) add(ctx context.Context, c net.Conn) (context.Context, *trackedConn) {
	ctx, cancel := context.WithCancelCause(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	k := &trackedConn{conn: c, limited: connlimit.ConnOf(c), cancel: cancel, closing: l.closing}
	if l.conns == nil {
		l.conns = map[net.Conn]*trackedConn{}
	}
	l.conns[c] = k
	return ctx, k
}

// stateChanged is an http.Server.ConnState hook that forgets closed and hijacked connections.
func (l *connTracker) stateChanged(c net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// close cancels all current and future read-only requests.
func (l *connTracker) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing = true
	for _, k := range l.conns {
		k.close()
	}
}

func (k *trackedConn) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closing = true
	if k.reads {
		k.cancel(errClosing)
	}
}

// setReadOnly records whether the connection's current request is read-only.
func (k *trackedConn) setReadOnly(reads bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reads = reads
	if reads && k.closing {
		k.cancel(errClosing)
	}
}

// done marks the end of a request.
func (k *trackedConn) done() { k.setReadOnly(false) }

// cancelOnClose returns a request that is canceled when the server closes. The caller must call
// done when the request finishes.
func (s *Server) cancelOnClose(r *http.Request) (_ *http.Request, done func()) {
	if k := trackedConnOf(r); k != nil && r.ProtoMajor == 1 { // with HTTP/2 several requests share a connection
		k.setReadOnly(true)
		return r, k.done
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	stop := context.AfterFunc(s.closing, func() { cancel(errClosing) })
	return r.WithContext(ctx), func() {
		stop()
		cancel(nil)
	}
}
