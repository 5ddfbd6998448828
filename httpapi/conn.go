package httpapi

import (
	"context"
	"net"
	"net/http"
	"net/netip"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/connlimit"
	"consul.internal/rpc"
)

// connKey is the context key of a request's trackedConn.
type connKey struct{}

// withConn stores the connection and the client's address in the connection's context. Storing them per request instead would copy
// each request, and a blocking query would keep the copy in memory.
func (s *Server) withConn(ctx context.Context, c net.Conn) context.Context {
	if at, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		ctx = rpc.WithSource(ctx, at.AddrPort().Addr().Unmap())
	}
	ctx, k := s.conns.add(edge.WithConn(ctx, c), c)
	return context.WithValue(ctx, connKey{}, k)
}

func trackedConnOf(r *http.Request) *trackedConn {
	k, _ := r.Context().Value(connKey{}).(*trackedConn)
	return k
}

func connOf(r *http.Request) *connlimit.Conn {
	if k := trackedConnOf(r); k != nil {
		return k.limited
	}
	return nil
}

// headerReceived tells the connection limiter that r's headers have been read. If the connection
// is untracked, it adds the client's address to the returned request's context instead.
func headerReceived(r *http.Request) *http.Request {
	if k := trackedConnOf(r); k != nil {
		k.limited.Known()
		return r
	}
	if at, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		return r.WithContext(rpc.WithSource(r.Context(), at.Addr().Unmap()))
	}
	return r
}

// withoutCache returns the request without ?cached.
func withoutCache(r *http.Request) *http.Request {
	q := r.URL.Query()
	if !q.Has("cached") {
		return r
	}
	q.Del("cached")
	u := *r.URL
	u.RawQuery = q.Encode()
	out := *r
	out.URL = &u
	return &out
}
