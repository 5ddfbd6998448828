package proxy

import (
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// Listeners returns the open listeners by address, to be passed to Inherit in another process. p still owns the listeners.
func (p *Proxy) Listeners() map[string]syscall.Conn {
	p.setup.Lock()
	defer p.setup.Unlock()
	open := map[string]syscall.Conn{}
	p.eachListener(func(l *listener) {
		if l.socket != nil {
			open[l.String()] = l.socket.Listener.(syscall.Conn)
		}
	})
	return open
}

// Inherit accepts the Listeners of another process. Open and Set reuse these listeners instead of binding their addresses again.
// Inherit closes any unused listeners from the previous call.
func (p *Proxy) Inherit(listeners map[string]net.Listener) {
	p.setup.Lock()
	defer p.setup.Unlock()
	for _, l := range p.inherited {
		_ = l.Close()
	}
	p.inherited = listeners
}

// QueryResult is the last result of a prepared_query upstream.
type QueryResult struct {
	Sidecar  string // the sidecar's service ID
	Upstream int    // index into the sidecar's upstreams
	Result   *Result
}

// QueryResults returns the prepared query results that the proxy caches for server outages, to be passed to Remember in another
// process.
func (p *Proxy) QueryResults() (all []QueryResult) {
	for _, s := range p.allSidecars() {
		for n, to := range s.upstreams {
			if !to.query {
				continue
			}
			if known := p.routeTo(s, to).lastQuery.Load(); known != nil {
				all = append(all, QueryResult{s.service.ID, n, known})
			}
		}
	}
	return all
}

// Remember seeds the prepared query cache with the QueryResults of another process that has the same sidecars.
func (p *Proxy) Remember(results []QueryResult) {
	p.setup.Lock()
	defer p.setup.Unlock()
	for _, r := range results {
		if s := p.sidecars[r.Sidecar]; s != nil && uint(r.Upstream) < uint(len(s.upstreams)) {
			p.routeTo(s, s.upstreams[r.Upstream]).lastQuery.CompareAndSwap(nil, r.Result)
		}
	}
}

// Retire stops accepting connections after another process has inherited the listeners. Open connections continue, and are still
// closed if an intention denies them.
func (p *Proxy) Retire() {
	p.setup.Lock()
	defer p.setup.Unlock()
	p.retired.Store(true)
	p.eachListener(func(l *listener) {
		if l.socket == nil {
			return
		}
		if u, ok := l.socket.Listener.(unixListener); ok { // keep the socket file for the new process
			_, _ = u.dir.Close(), u.UnixListener.Close()
		} else {
			_ = l.socket.Close()
		}
		l.socket = nil
	})
}

// Busy reports whether the proxy has a connection, or may still accept one.
func (p *Proxy) Busy() bool { return p.accepting.Load() > 0 || p.Connections() > 0 }

// Connections returns the number of open connections.
func (p *Proxy) Connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links)
}

// eachListener calls do for all listeners, open or not. p.setup must be held.
func (p *Proxy) eachListener(do func(*listener)) {
	if p.redirect != nil {
		do(p.redirect)
	}
	for _, s := range p.sidecars {
		for _, l := range s.listeners {
			do(l)
		}
	}
}

// inherit returns the inherited listener for l, or nil. p.setup must be held.
func (p *Proxy) inherit(l *listener) net.Listener {
	found := p.inherited[l.String()]
	if unix, ok := found.(*net.UnixListener); ok {
		dir, err := os.OpenRoot(filepath.Dir(l.at))
		if err != nil {
			return nil
		}
		found = unixListener{unix, dir, filepath.Base(l.at)}
	}
	delete(p.inherited, l.String())
	return found
}

func (a address) String() string { return a.network + " " + a.at }
