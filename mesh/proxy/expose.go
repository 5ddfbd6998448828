package proxy

import (
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/loopback"
	"consul.internal/model/definition"
)

// exposedTimeout bounds each request to an exposed path, and the idle time between requests.
const exposedTimeout = time.Minute

// serveExposed proxies HTTP requests for one path to the application, bypassing TLS and intentions.
func (p *Proxy) serveExposed(l *link, s *sidecar, e definition.ExposedPath) {
	l.pair = Pair{Inbound, unknown, s.name}
	from, own := l.accepted.RemoteAddr().(*net.TCPAddr).IP, l.accepted.LocalAddr().(*net.TCPAddr).IP
	if e.Check && !from.IsLoopback() && !from.Equal(own) {
		l.finish(refuse(reasonDenied, "exposed checks are for this machine only; list %s in expose.paths for others", e.Path))
		return
	}
	l.unverified()
	defer l.release()
	var in, out http.Protocols
	in.SetHTTP1(true)
	in.SetUnencryptedHTTP2(e.HTTP2)
	out.SetHTTP1(!e.HTTP2)
	out.SetUnencryptedHTTP2(e.HTTP2)
	transport := &http.Transport{
		DialContext: loopback.Dial, Protocols: &out, DisableCompression: true, ResponseHeaderTimeout: exposedTimeout, MaxConnsPerHost: 1,
	}
	defer transport.CloseIdleConnections()
	quiet := zap.NewStdLog(zap.NewNop())
	forward := &httputil.ReverseProxy{
		Transport: transport, ErrorLog: quiet,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL = &url.URL{Scheme: "http", Host: e.Target, Path: e.Path, RawQuery: r.Out.URL.RawQuery}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			p.traffic.fail(l.pair, refuse(reasonProgram, "the local program does not answer for %s: %w", e.Path, err))
			w.WriteHeader(http.StatusServiceUnavailable)
		},
	}
	server := &http.Server{
		Protocols: &in, ErrorLog: quiet, MaxHeaderBytes: 16 << 10, ReadHeaderTimeout: connectTimeout,
		ReadTimeout: exposedTimeout, WriteTimeout: exposedTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !p.exposes(s.service.ID, e) {
				l.abort()
				return
			}
			if r.URL.Path != e.Path || r.Method == http.MethodConnect {
				http.NotFound(w, r)
				return
			}
			if p.retired.Load() { // make the client reconnect, so that its next request reaches the new process
				w.Header().Set("Connection", "close")
			}
			r.Header.Del("Upgrade") // an upgraded connection would bypass the path check above
			forward.ServeHTTP(w, r)
		}),
	}
	_ = server.Serve(&single{Conn: l.accepted, closed: make(chan struct{})})
}

// exposes reports whether the sidecar with the given ID still exposes e. A connection can outlive
// its listener.
func (p *Proxy) exposes(id string, e definition.ExposedPath) bool {
	p.setup.Lock()
	defer p.setup.Unlock()
	s := p.sidecars[id]
	return s != nil && (slices.Contains(s.exposed, e) || slices.Contains(s.Checks, e))
}

// single adapts one connection to a net.Listener that yields only that connection.
type single struct {
	net.Conn
	taken  bool
	once   sync.Once
	closed chan struct{}
}

func (s *single) Accept() (net.Conn, error) {
	if !s.taken {
		s.taken = true
		return s, nil
	}
	<-s.closed
	return nil, net.ErrClosed
}

func (s *single) Addr() net.Addr { return s.LocalAddr() }

func (s *single) Close() error {
	s.once.Do(func() { close(s.closed) })
	return s.Conn.Close()
}
