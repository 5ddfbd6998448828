package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync"

	"consul.internal/internal/connlimit"
)

// connTracker cancels requests that only read, and may wait for a long time, when the
// server closes. Each connection has one context for this; one for each request would
// take half of the memory of a blocking query.
type connTracker struct {
	mu      sync.Mutex
	conns   map[net.Conn]*trackedConn
	closing bool
}

// trackedConn is one connection.
type trackedConn struct {
	conn    net.Conn
	limited *connlimit.Conn
	cancel  context.CancelCauseFunc

	mu      sync.Mutex
	reads   bool // the current request only reads
	closing bool
}

// add creates the context of a connection.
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

// stateChanged is called by http.Server.ConnState.
func (l *connTracker) stateChanged(c net.Conn, state http.ConnState) {
	if state != http.StateClosed && state != http.StateHijacked {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// close cancels all current and future requests that only read.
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
	if k.closing = true; k.reads {
		k.cancel(errClosing)
	}
}

// setReadOnly records whether the connection's current request only reads.
func (k *trackedConn) setReadOnly(reads bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.reads = reads; reads && k.closing {
		k.cancel(errClosing)
	}
}

// done marks the end of a request.
func (k *trackedConn) done() { k.setReadOnly(false) }

// cancelOnClose cancels a request when the server closes. done must be called at its end.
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
