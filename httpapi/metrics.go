package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/metrics"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// measure wraps next to record its latency and log each request at DEBUG level. Metric labels
// come from the route, so that clients cannot create new label values.
func (s *Server) measure(rt edge.Route, next http.Handler) http.Handler {
	path := metrics.Label{Name: "path", Value: pathLabel(rt.Path)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		next.ServeHTTP(w, r)
		s.finished(&rt, path, r, time.Since(start))
	})
}

// finished records a request. It is a separate function so that its frame is not on the
// stack of blocking queries.
//
//go:noinline
func (s *Server) finished(rt *edge.Route, path metrics.Label, r *http.Request, took time.Duration) {
	if slices.Contains(rt.Methods, r.Method) {
		s.deps.Metrics.Timer(metrics.APIHTTP, metrics.Label{Name: "method", Value: r.Method}, path).Observe(took)
	}
	if ce := s.log.Check(zapcore.DebugLevel, "Request finished"); ce != nil {
		ce.Write(zap.String("method", r.Method), zap.String("url", withoutToken(r.URL)),
			zap.String("from", r.RemoteAddr), zap.Duration("latency", took))
	}
}

// pathLabel returns a route's path as a metrics label, such as "v1.catalog.service._".
func pathLabel(path string) string {
	label := strings.ReplaceAll(strings.ReplaceAll(strings.Trim(path, "/"), "/", "."), "{item}", "_")
	if strings.HasSuffix(path, "/") {
		label += "._"
	}
	return label
}

// withoutToken returns u's path and query with secrets redacted, for logging.
func withoutToken(u *url.URL) string {
	if clean := audit.Path(u.Path, ""); clean != u.Path {
		c := *u
		c.Path, c.RawPath = clean, ""
		u = &c
	}
	if !slices.ContainsFunc([]string{"token", "code", "state", "%"}, func(word string) bool { return strings.Contains(u.RawQuery, word) }) {
		return u.RequestURI()
	}
	c := *u
	c.RawQuery = audit.Query(u.Path, u.Query())
	return c.RequestURI()
}
