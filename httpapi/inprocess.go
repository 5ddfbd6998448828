package httpapi

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/url"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/metricsproxy"
	"consul.internal/internal/memory"
	"github.com/hashicorp/consul/api"
)

// ownToken is a placeholder that localTransport replaces with the agent's real token. Given an
// empty token, the API client would read one from the environment.
const ownToken = "agent"

// InProcess is a client that calls an agent's HTTP API within the process, bypassing ports and connection limits.
type InProcess struct {
	*api.Client
	server           *Server
	node, datacenter string
}

// NewInProcess returns a client backed by a dedicated Server. token supplies the ACL token for requests that have none.
func NewInProcess(cfg Config, deps Deps, token func() string) (*InProcess, error) {
	deps.Metrics, deps.TLS, deps.Audit = nil, nil, nil // only needed for external clients
	s, err := New(inProcessConfig(cfg), deps)
	if err != nil {
		return nil, err
	}
	client, err := api.NewClient(&api.Config{
		Address: "agent.internal", Scheme: "http", Token: ownToken,
		HttpClient: &http.Client{Transport: localTransport{s.Handler(), token, s.Memory}},
	})
	if err != nil {
		return nil, err
	}
	return &InProcess{Client: client, server: s, node: cfg.NodeName, datacenter: cfg.Datacenter}, nil
}

// Reload applies new settings. It cannot change the agent's identity.
func (c *InProcess) Reload(cfg Config) error {
	cfg.NodeName, cfg.Datacenter = c.node, c.datacenter
	return c.server.Reload(inProcessConfig(cfg))
}

func inProcessConfig(cfg Config) Config {
	cfg.Addrs, cfg.Sockets, cfg.SecureAddrs = nil, nil, nil
	cfg.WriteFrom, cfg.BlockEndpoints, cfg.ResponseHeaders = nil, nil, nil
	cfg.UI, cfg.Metrics = false, metricsproxy.Config{} // in-process clients, such as watches, do not need the web UI
	return cfg
}

// localTransport is an http.RoundTripper that calls a handler directly and buffers its response.
type localTransport struct {
	handler http.Handler
	token   func() string
	memory  *memory.Replies
}

func (t localTransport) RoundTrip(out *http.Request) (*http.Response, error) {
	in := out.Clone(out.Context())
	in.RequestURI, in.RemoteAddr = out.URL.RequestURI(), "127.0.0.1:0"
	var err error
	if in.URL, err = url.ParseRequestURI(in.RequestURI); err != nil {
		return nil, err
	}
	if in.Body == nil {
		in.Body = http.NoBody
	}
	if in.Header.Get("X-Consul-Token") == ownToken {
		in.Header.Del("X-Consul-Token")
		if t := t.token(); t != "" {
			in.Header.Set("X-Consul-Token", t)
		}
	}
	w := &bufferedResponse{header: http.Header{}, limit: t.memory.Share(in.Context()).Largest() / 2} // the caller decodes it
	err = cmp.Or(t.serve(w, in), out.Context().Err())
	if w.full {
		err = t.memory.Refuse("the reply to a watch of the agent is larger than %d MiB: watch less, or allow the agent more memory", w.limit>>20)
	}
	if err != nil {
		return nil, err
	}
	if w.code == 0 {
		w.code = http.StatusOK
	}
	return &http.Response{
		Status: http.StatusText(w.code), StatusCode: w.code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: w.header, Body: io.NopCloser(&w.body), ContentLength: int64(w.body.Len()), Request: out,
	}, nil
}

// serve calls the handler. It returns an error where net/http would close the connection.
func (t localTransport) serve(w http.ResponseWriter, r *http.Request) (err error) {
	defer func() {
		if recover() != nil { // recoverPanic passes on only http.ErrAbortHandler
			err = edge.ErrBrokenOff
		}
	}()
	t.handler.ServeHTTP(w, r)
	return nil
}

// bufferedResponse is an http.ResponseWriter that records the response in memory.
type bufferedResponse struct {
	header http.Header
	code   int
	body   bytes.Buffer
	limit  int
	full   bool // the body would have exceeded limit
}

func (a *bufferedResponse) Header() http.Header { return a.header }

func (a *bufferedResponse) WriteHeader(code int) {
	if a.code == 0 && code >= http.StatusOK { // ignore 1xx responses
		a.code = code
	}
}

func (a *bufferedResponse) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if a.full = a.full || a.body.Len()+len(p) > a.limit; a.full {
		return 0, io.ErrShortWrite
	}
	return a.body.Write(p)
}
