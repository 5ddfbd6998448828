package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/ui"
	"go.uber.org/zap"
)

// pages returns the web UI's routes, or nil if the UI is disabled.
func (s *Server) pages() []edge.Route {
	cfg := s.config()
	if !cfg.UI {
		return nil
	}
	deps := ui.Deps{
		Base: s.Base, Events: s.deps.Events, Local: s.deps.Local, Shares: s.deps.Steered, Log: s.log,
		DNS: s.deps.DNS, Counts: s.deps.DNS, Upstreams: s.deps.DNS, Proxy: s.deps.Proxy, Situation: s.situation(),
		Blocked: func(path string) bool { return s.config().blocks(path) },
	}
	routes, err := ui.Routes(cfg.Pages, deps)
	if err != nil {
		s.log.Error("could not load the web UI; the HTTP API works without it", zap.Error(err))
	}
	return routes
}

// tokenOf returns the request's token secret, falling back to the web UI's login cookie.
func (s *Server) tokenOf(r *http.Request) string {
	return cmp.Or(edge.Token(r), ui.Token(r))
}

// withoutLoginPath removes the web UI's secret login path from r, so that no log shows it and block_endpoints sees the plain path.
func (s *Server) withoutLoginPath(r *http.Request) *http.Request {
	cfg := s.config()
	if !cfg.UI || cfg.Pages.Dir != "" {
		return r
	}
	return ui.CutLoginPath(r, cfg.Pages.At())
}
