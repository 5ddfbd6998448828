package metricsproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/loopback"
)

// proxyPath is the proxy's URL prefix. The rest of the request path is forwarded to the metrics
// database.
const proxyPath = "/v1/internal/ui/metrics-proxy"

// responsePolicy is the Content-Security-Policy for proxied responses. They share the web UI's
// origin, so browsers must not execute them.
const responsePolicy = "default-src 'none'; frame-ancestors 'none'; sandbox"

// proxy forwards requests to the metrics database.
type proxy struct {
	*edge.Base
	cfg    Config
	client *http.Client
	slots  chan struct{} // semaphore limiting concurrent requests
}

// Routes returns the metrics proxy's route. If cfg.Base is empty, the route responds with 404.
func Routes(b *edge.Base, cfg Config) []edge.Route {
	p := &proxy{Base: b, cfg: cfg, slots: make(chan struct{}, maxConcurrent)}
	p.client = &http.Client{
		Transport: &http.Transport{
			Proxy:       http.ProxyFromEnvironment,
			DialContext: loopback.IPv4First((&net.Dialer{Timeout: timeout}).DialContext),
			// Requests are too infrequent to justify keeping connections open.
			DisableKeepAlives:      true,
			MaxResponseHeaderBytes: maxHeader,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return []edge.Route{edge.Get(proxyPath+"/", p.serve)}
}

// needReadAll returns an error unless the request's token may read all nodes and
// services, because metrics may be about any of them.
func (p *proxy) needReadAll(r *http.Request) error {
	who, err := p.Principal(r)
	if err != nil {
		return err
	}
	for _, what := range []acl.Resource{acl.Node, acl.Service} {
		if !who.Under(what, "", acl.Read) {
			return acl.ErrMissingPermission("%s", acl.Refusal(who.Accessor, what, "", acl.Read))
		}
	}
	return nil
}

func (p *proxy) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := p.needReadAll(r); err != nil {
		return nil, err
	}
	if p.cfg.Base == "" {
		return nil, edge.Failed(http.StatusNotFound, "Metrics proxy is not enabled: set ui_config.metrics_proxy.base_url")
	}
	// Compare the path in escaped form, which is the form that CheckPath enforces.
	asked := strings.TrimPrefix(r.URL.EscapedPath(), proxyPath)
	if !slices.Contains(p.cfg.Paths, asked) {
		return nil, edge.Failed(http.StatusForbidden,
			fmt.Sprintf("%q is not among the paths of ui_config.metrics_proxy.path_allowlist", asked))
	}
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	default:
		return nil, fault.Newf(fault.Overloaded, "too many concurrent requests to the metrics server (%d), try again later", maxConcurrent)
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	out, err := p.request(ctx, r, asked)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(out)
	if err != nil {
		return nil, upstreamError(r, err)
	}
	defer func() { _ = resp.Body.Close() }() // read-only, so a close error is harmless
	if err := writeResponse(w, resp); err != nil {
		return nil, err
	}
	return edge.SentResponse{}, nil
}

// request builds the request to the metrics database. It forwards only the client's query
// string and Accept header, never the client's token or cookies.
func (p *proxy) request(ctx context.Context, r *http.Request, path string) (*http.Request, error) {
	to, err := url.Parse(p.cfg.Base)
	if err != nil {
		return nil, err
	}
	to = to.JoinPath(path)
	to.RawQuery = withoutToken(r.URL.RawQuery)
	out, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return nil, err
	}
	out.Header["Accept"] = r.Header["Accept"]
	maps.Copy(out.Header, p.cfg.Header)
	if host := p.cfg.Header.Get("Host"); host != "" {
		out.Host = host
	}
	return out, nil
}

// withoutToken removes the token from a query string.
func withoutToken(query string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(name)
		return err == nil && name == "token"
	}), "&")
}

// upstreamError converts a failure to reach the metrics database into an HTTP error. It omits
// the URL, which may contain a password.
func upstreamError(r *http.Request, err error) error {
	if gone := r.Context().Err(); gone != nil {
		return gone
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return edge.Failed(http.StatusGatewayTimeout, fmt.Sprintf("the metrics server did not answer within %s", timeout))
	}
	if whole, ok := errors.AsType[*url.Error](err); ok {
		err = whole.Err
	}
	return edge.Failed(http.StatusBadGateway, "the metrics server cannot be reached: "+err.Error())
}

// writeResponse sends the status, content headers and body of a response.
func writeResponse(w http.ResponseWriter, resp *http.Response) error {
	switch {
	case resp.StatusCode < http.StatusOK, resp.StatusCode >= 300 && resp.StatusCode < 400:
		return edge.Failed(http.StatusBadGateway,
			fmt.Sprintf("the metrics server answered with a redirect (status %d): correct ui_config.metrics_proxy.base_url",
				resp.StatusCode))
	case resp.ContentLength > maxResponse:
		return edge.Failed(http.StatusBadGateway,
			fmt.Sprintf("the response of the metrics server has %d bytes, the limit is %d: request less data",
				resp.ContentLength, maxResponse))
	}
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	for _, name := range []string{"Content-Type", "Content-Encoding", "Content-Length"} {
		if v := resp.Header.Get(name); v != "" {
			h.Set(name, v)
		}
	}
	h.Set("Cache-Control", "no-store") // a cache must not serve this to clients with other tokens
	h.Set("Content-Security-Policy", responsePolicy)
	edge.LimitWriting(w)
	w.WriteHeader(resp.StatusCode)
	// Abort an oversized response, so that the client does not mistake it for a complete one.
	if _, err := io.CopyN(w, resp.Body, maxResponse+1); !errors.Is(err, io.EOF) {
		panic(http.ErrAbortHandler)
	}
	return nil
}
