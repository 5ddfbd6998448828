package httpapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/warning"
	"go.uber.org/zap"
)

// bareOptions reports whether rt mimics Consul's quirks for /v1/query/: a 405 response omits
// OPTIONS from its Allow header, and an OPTIONS response has a body.
func bareOptions(rt edge.Route) bool { return strings.HasPrefix(rt.Path, "/v1/query/") }

const (
	// aclPolicyHeader is the response header that reports the default ACL policy.
	aclPolicyHeader = "X-Consul-Default-Acl-Policy"

	unknownAPIPath = "Invalid URL path: not a recognized HTTP API endpoint\n"
	unknownPath    = "Invalid URL path: if attempting to use the HTTP API, ensure the path starts with '/v1/'\n"
	uiDisabled     = "Consul Agent: UI disabled. To enable, set ui_config.enabled=true in the agent configuration and restart."
)

// aclPolicy returns the default ACL policy, or "allow" if none is configured.
func (s *Server) aclPolicy() string { return cmp.Or(s.config().ACLDefaultPolicy, "allow") }

// Handler returns an http.Handler that serves the entire API.
func (s *Server) Handler() http.Handler { return s.handlerOf(s.Routes()) }

func (s *Server) handlerOf(routes []edge.Route) http.Handler {
	mux := http.NewServeMux()
	items := map[string]http.Handler{} // handlers of subtree routes, keyed by path prefix
	for _, rt := range routes {
		h := s.measure(rt, s.wrap(s.recording(rt)))
		pattern := rt.Path
		if strings.HasSuffix(pattern, "/") {
			pattern += "{item...}"
			items[rt.Path] = h
		}
		mux.Handle(pattern, h)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/":
			s.root(w, r)
		case strings.HasPrefix(r.URL.Path, "/v1/"):
			edge.Plain(w, http.StatusNotFound, unknownAPIPath)
		case !s.config().UI && strings.HasPrefix(r.URL.Path+"/", s.config().Pages.At()):
			edge.Plain(w, http.StatusNotFound, uiDisabled+"\n")
		default:
			edge.Plain(w, http.StatusNotFound, unknownPath)
		}
	})
	all := s.front(verbatim(items, mux))
	audited := s.deps.Audit.Handler(all, func(r *http.Request) string {
		if s.actsAsMachine(r) {
			return s.deps.Root.Secret
		}
		return cmp.Or(s.tokenOf(r), s.deps.Tokens.Default())
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = s.withoutLoginPath(r)
		if isStatePoll(r) {
			all.ServeHTTP(w, r)
		} else {
			audited.ServeHTTP(w, r)
		}
	})
}

// verbatim bypasses http.ServeMux for paths that the mux would clean and redirect. Examples are paths that end in the KV keys
// "a//b" and "a/../b", or in the service ID "web_https://host". The route's handler receives the rest of the path unchanged.
func verbatim(items map[string]http.Handler, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := r.URL.Path
		if !strings.HasPrefix(p, "/v1/") || (!strings.Contains(p, "//") && !strings.Contains(p, "/.")) {
			next.ServeHTTP(w, r)
			return
		}
		for at := len(p); at > 0; at = strings.LastIndexByte(p[:at-1], '/') + 1 {
			if h, ok := items[p[:at]]; ok && p[at-1] == '/' && !unclean(p[:at]) {
				r.SetPathValue("item", p[at:])
				h.ServeHTTP(w, r)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// unclean reports whether p contains an empty, "." or ".." segment.
func unclean(p string) bool { return path.Clean(p) != strings.TrimSuffix(p, "/") }

// front is the middleware for all routes. It enforces limits, sets common headers and validates
// the Host header.
func (s *Server) front(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer s.recoverPanic(w, r)
		// Clear the previous response's write deadline, which could abort a blocking query.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		cfg := s.config()
		if cfg.WriteTimeout > 0 {
			w = edge.WithWriteTimeout(w, cfg.WriteTimeout)
		}
		r = headerReceived(r)
		h := w.Header()
		edge.SetHeaders(h, "X-Content-Type-Options", "nosniff")
		for k, v := range cfg.ResponseHeaders {
			h.Set(k, v)
		}
		release, err := s.headers.Hold(r)
		defer release()
		if err == nil {
			err = (&hostNames{Node: cfg.NodeName, Domains: cfg.Domains, Allowed: cfg.AllowedHosts}).Check(r)
		}
		if err != nil {
			h.Set("Connection", "close") // otherwise net/http would read the body
			edge.Plain(w, edge.StatusOf(err), err.Error())
			return
		}
		if cfg.blocks(r.URL.Path) {
			h.Set(aclPolicyHeader, s.aclPolicy())
			edge.Plain(w, http.StatusForbidden, "Endpoint is blocked by agent configuration")
			return
		}
		if err := refuseTenancy(r); err != nil {
			h.Set(aclPolicyHeader, s.aclPolicy())
			s.fail(w, r, err)
			return
		}
		if cfg.NoCache {
			r = withoutCache(r)
		}
		if streamsBody(r) {
			connOf(r).Busy()
			next.ServeHTTP(w, r)
			return
		}
		done, err := s.bodies.read(w, r, limitOf(cfg, r), cmp.Or(cfg.BodyTimeout, bodyTimeout))
		defer done()
		if err != nil {
			h.Set("Connection", "close") // otherwise net/http would read the rest of the body
			h.Set(aclPolicyHeader, s.aclPolicy())
			s.fail(w, r, edge.DecodeFailed(err))
			return
		}
		connOf(r).Busy()
		next.ServeHTTP(w, r)
	})
}

// blocks reports whether http_config.block_endpoints covers a path.
func (c *Config) blocks(path string) bool {
	return slices.ContainsFunc(c.BlockEndpoints, func(prefix string) bool {
		return path == prefix || strings.HasPrefix(path, strings.TrimSuffix(prefix, "/")+"/")
	})
}

// recoverPanic logs a handler's panic and responds with status 500.
func (s *Server) recoverPanic(w http.ResponseWriter, r *http.Request) {
	switch v := recover(); v {
	case nil:
	case http.ErrAbortHandler:
		panic(v) // the response is incomplete: net/http closes the connection
	default:
		s.log.Error("a request failed because of a bug; please report it", zap.String("method", r.Method),
			zap.String("url", audit.Path(r.URL.Path, edge.Token(r))), zap.Any("panic", v), zap.Stack("stack"))
		edge.Plain(w, http.StatusInternalServerError, "internal error: see the agent's log")
	}
}

// wrap returns the handler of a route. It checks the method and turns results and errors
// into responses.
func (s *Server) wrap(rt edge.Route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			// Reads may block for minutes, so cancel them when the server closes.
			var done func()
			r, done = s.cancelOnClose(r)
			defer done()
		}
		account := s.Memory.NewAccount(s.deps.CPU.Admit(r.Context(), rt.Class(r)), 0)
		defer account.Close()
		r = r.WithContext(account)
		if !s.admit(&rt, w, r) {
			return
		}
		r = edge.WithToken(r, s.deps.Tokens.Default())
		r = s.withOrigin(r)
		v, err := s.handle(&rt, w, r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		s.logWarnings(r, warning.From(w.Header()))
		if _, done := v.(edge.SentResponse); done {
			return
		}
		s.answer(w, r, v)
	})
}

// admit reports whether a request may reach the route's handler, and otherwise answers it. It is a function of its own, so that its
// frame is not on the stack of blocking queries.
func (s *Server) admit(rt *edge.Route, w http.ResponseWriter, r *http.Request) bool {
	h := w.Header()
	edge.SetHeaders(h, "Vary", "Accept-Encoding", aclPolicyHeader, s.aclPolicy())
	if s.config().TranslateWANAddrs {
		h.Set("X-Consul-Translate-Addresses", "true")
	}
	if r.Method == http.MethodOptions || !slices.Contains(rt.Methods, r.Method) {
		s.listMethods(*rt, w, r)
		return false
	}
	if isWrite(*rt, r) && !writeAllowed(s.config().WriteFrom, r.RemoteAddr) {
		edge.Plain(w, http.StatusForbidden, "HTTP write requests from this address are denied (http_config.allow_write_http_from)")
		return false
	}
	err := checkShape(*rt, r)
	if err == nil {
		err = rt.CheckWrite(h, r)
	}
	if err != nil {
		s.fail(w, r, err)
	}
	return err == nil
}

// listMethods answers an OPTIONS request, or one with a method that the route lacks.
func (s *Server) listMethods(rt edge.Route, w http.ResponseWriter, r *http.Request) {
	allow := strings.Join(rt.Methods, ",")
	if r.Method == http.MethodOptions || !bareOptions(rt) {
		allow = "OPTIONS," + allow
	}
	w.Header().Set("Allow", allow)
	if r.Method != http.MethodOptions {
		edge.Plain(w, http.StatusMethodNotAllowed, "method "+r.Method+" not allowed")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if bareOptions(rt) {
		s.answer(w, r, struct{}{})
		return
	}
	w.WriteHeader(http.StatusOK)
}

// The log takes warningRate warnings a second after a burst, because a client may repeat its write without end.
const warningRate, warningBurst = 1, 100

func (s *Server) logWarnings(r *http.Request, warnings warning.List) {
	for _, text := range warnings {
		if s.warningLog.Allow(time.Now()) {
			s.log.Warn("a request has succeeded with a warning", zap.String("warning", string(text)),
				zap.String("url", audit.Path(r.URL.Path, edge.Token(r))), zap.String("from", r.RemoteAddr))
		}
	}
}

func (s *Server) handle(rt *edge.Route, w http.ResponseWriter, r *http.Request) (any, error) {
	if s.isRoot(r) {
		return s.handleAsRoot(*rt, w, r)
	}
	return rt.Handle(w, r)
}

// isWrite reports whether a request may change something. Some reads have a body, and therefore use a method other than GET.
func isWrite(rt edge.Route, r *http.Request) bool {
	w, _ := rt.WriteOf(r.Method, r.URL.Path)
	return r.Method != http.MethodGet && !w.ReadOnly
}

// writeAllowed reports whether a client address may make write requests. Unix socket clients
// always may, since the socket is protected by its file permissions.
func writeAllowed(from []netip.Prefix, remote string) bool {
	if len(from) == 0 {
		return true
	}
	at, err := netip.ParseAddrPort(remote)
	if err != nil {
		return true
	}
	a := at.Addr().Unmap().WithZone("")
	return slices.ContainsFunc(from, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (s *Server) root(w http.ResponseWriter, r *http.Request) {
	if s.config().UI {
		http.Redirect(w, r, s.config().Pages.At(), http.StatusMovedPermanently)
		return
	}
	edge.Plain(w, http.StatusOK, uiDisabled)
}
