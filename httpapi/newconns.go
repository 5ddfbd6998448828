package httpapi

import (
	"net"
	"net/http"
	"sync"
)

// newConns tracks connections that have not sent a request yet. Some clients open connections
// in advance, and http.Server.Shutdown would wait five seconds for each of them.
type newConns struct {
	mu      sync.Mutex
	conns   map[net.Conn]struct{}
	closing bool
}

// stateChanged is an http.Server.ConnState hook that tracks connections while in StateNew.
func (f *newConns) stateChanged(c net.Conn, state http.ConnState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if state != http.StateNew {
		delete(f.conns, c)
		return
	}
	if f.closing {
		_ = c.Close() // there is no request to lose
		return
	}
	if f.conns == nil {
		f.conns = map[net.Conn]struct{}{}
	}
	f.conns[c] = struct{}{}
}

// close closes the tracked connections and any that are accepted later.
func (f *newConns) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closing = true
	for c := range f.conns {
		_ = c.Close() // there is no request to lose
	}
}
