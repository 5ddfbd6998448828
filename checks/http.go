package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"

	"consul.internal/internal/loopback"
	"consul.internal/internal/redact"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// maxRedirects limits the redirects that a probe follows.
	maxRedirects = 10
	// maxHeaderBytes limits the response header, to protect the agent's memory.
	maxHeaderBytes = 64 << 10
)

// httpClients shares two transports among HTTP checks: one verifies certificates and one does not.
// A check that sets tls_server_name, or is untrusted, gets its own transport.
type httpClients struct {
	net              network
	verify, insecure *http.Transport
}

func newHTTPClients(n network) *httpClients {
	n.dial = loopback.IPv4First(n.dial) // a check's headers can contain a secret
	return &httpClients{
		net: n, verify: newTransport(&definition.Check{}, n), insecure: newTransport(&definition.Check{TLSSkipVerify: true}, n),
	}
}

func newTransport(d *definition.Check, n network) *http.Transport {
	return &http.Transport{
		// Open a new connection for each probe: a healthy service must accept new connections.
		DisableKeepAlives: true,
		DialContext:       n.dial,
		// Use a dialer instead of TLSClientConfig, so each connection gets the current certificate.
		DialTLSContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return n.connect(ctx, d, addr, true, "h2", "http/1.1")
		},
		ForceAttemptHTTP2:      true, // net/http turns HTTP/2 off for a transport with its own dialer
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
}

func (h *httpClients) get(d *definition.Check) *http.Client {
	t := h.verify
	switch {
	case d.TLSServerName != "", d.Untrusted:
		t = newTransport(d, h.net)
	case d.TLSSkipVerify:
		t = h.insecure
	}
	return &http.Client{Transport: t, CheckRedirect: redirects(d)}
}

// redirects returns a check's redirect policy. The check's headers may contain secrets, so they are
// dropped on a redirect to another host or from https to http.
func redirects(d *definition.Check) func(*http.Request, []*http.Request) error {
	return func(req *http.Request, via []*http.Request) error {
		first := via[0].URL
		switch {
		case d.DisableRedirects, d.Untrusted:
			return http.ErrUseLastResponse
		case len(via) > maxRedirects: // via includes the original request
			return fmt.Errorf(
				"stopped after %d redirects of the check's URL: set it to the final address, or set disable_redirects", maxRedirects)
		}
		if via[0].Header.Get("Referer") == "" {
			req.Header.Del("Referer") // net/http sets Referer to the previous URL, whose query may be secret
		}
		to := req.URL
		upgrade := first.Scheme == "http" && to.Scheme == "https" && to.Hostname() == first.Hostname()
		if !upgrade && (to.Host != first.Host || to.Scheme != first.Scheme) {
			for name := range d.Header {
				req.Header.Del(name)
			}
		}
		return nil
	}
}

// httpProbe returns a probe whose output has the beginning of the response's body.
func httpProbe(d *definition.Check, client *http.Client, maxSize int) probe {
	shown := redact.URL(d.HTTP)
	return func(ctx context.Context) (catalog.Status, string) {
		resp, err := request(ctx, d, client)
		if errors.Is(err, context.DeadlineExceeded) {
			return catalog.Critical, fmt.Sprintf("%s %q: no response within the timeout", methodOf(d), shown)
		}
		if err != nil {
			return catalog.Critical, redact.Error(err).Error()
		}
		defer resp.Body.Close() //nolint:errcheck // nothing is lost: what was read is all that was wanted
		body, err := io.ReadAll(io.LimitReader(resp.Body, int64(maxSize)))
		output := fmt.Sprintf("HTTP %s %s: %s Output: %s", methodOf(d), shown, resp.Status, body)
		if err != nil {
			output += fmt.Sprintf(" (reading the body failed: %v)", err)
		}
		return statusOf(resp), output
	}
}

// withoutSecrets wraps p to remove the credentials, the query and the fragment of the check's URL from the output, which may quote the
// response. The output reaches everyone who may read the service, even in other datacenters.
func withoutSecrets(d *definition.Check, p probe) probe {
	return func(ctx context.Context) (catalog.Status, string) {
		status, output := p(ctx)
		return status, redact.URLIn(d.HTTP, output)
	}
}

func methodOf(d *definition.Check) string { return cmp.Or(d.Method, http.MethodGet) }

func request(ctx context.Context, d *definition.Check, client *http.Client) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, methodOf(d), d.HTTP, strings.NewReader(d.Body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "Consul Health Check")
	req.Header.Set("Accept", "text/plain, text/*, */*")
	header := http.Header{}
	for name, values := range maps.All(d.Header) {
		for _, v := range values {
			header.Add(name, v)
		}
	}
	maps.Copy(req.Header, header)
	if host := header.Get("Host"); host != "" {
		req.Host = host
	}
	resp, err := client.Do(req)
	if err != nil {
		client.CloseIdleConnections() // also cancels a pending dial or TLS handshake, which would outlive the request
	}
	return resp, err
}

// statusOf returns passing for a 2xx response, warning for 429, and critical otherwise.
func statusOf(resp *http.Response) catalog.Status {
	switch {
	case resp.StatusCode >= 200 && resp.StatusCode <= 299:
		return catalog.Passing
	case resp.StatusCode == http.StatusTooManyRequests:
		return catalog.Warning
	default:
		return catalog.Critical
	}
}
