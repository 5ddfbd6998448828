// Package consulhttp is a minimal HTTP API client for clusters running any version of Consul.
//
// Unlike the official client, it neither reads a token from the environment nor follows redirects,
// so one cluster's token never reaches another. It limits the size of responses and decodes them
// into types supplied by the caller.
package consulhttp

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/loopback"
)

// TLS holds the client's HTTPS settings.
type TLS struct {
	CAFile     string `hcl:"ca_file" doc:"CA file for verifying the Consul agents; default is the system's CAs"`
	CertFile   string `hcl:"cert_file" doc:"client certificate, if the agents require one"`
	KeyFile    string `hcl:"key_file" doc:"private key for the client certificate"`
	ServerName string `hcl:"tls_server_name" doc:"name expected in the agents' certificates; default is the host in the address"`
}

// Dial opens a TCP connection.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

// Transport loads the certificate files and returns a transport that uses them. dial may be nil.
func (t TLS) Transport(dial Dial) (*http.Transport, error) {
	cfg := &tls.Config{ServerName: t.ServerName}
	if t.CAFile != "" {
		text, err := hclconf.ReadPEM(t.CAFile)
		if err != nil {
			return nil, fmt.Errorf("could not read the certificate authority: %w", err)
		}
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate in PEM format: give the file of the CA's certificate", t.CAFile)
		}
	}
	if t.CertFile != "" || t.KeyFile != "" {
		certPEM, certErr := hclconf.ReadPEM(t.CertFile)
		keyPEM, keyErr := hclconf.ReadPEM(t.KeyFile)
		cert, err := tls.X509KeyPair(certPEM, keyPEM)
		if err = cmp.Or(certErr, keyErr, err); err != nil {
			return nil, fmt.Errorf("could not read the client certificate and its key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{cert}
	}
	const connectTimeout = 10 * time.Second
	return &http.Transport{
		TLSClientConfig: cfg, TLSHandshakeTimeout: connectTimeout, MaxIdleConnsPerHost: 32,
		IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: 64 << 10,
		DialContext: loopback.IPv4First(func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			if dial != nil {
				return dial(ctx, addr)
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}),
	}, nil
}

// ParseAddress converts "HOST", "HOST:PORT" or a URL to the base URL of an HTTP API.
func ParseAddress(text string) (string, error) {
	if strings.ContainsAny(text, "@?#") { // don't echo text: it may contain a password or token
		return "", errors.New(
			"the address has a user or parameters: write http://HOST:PORT or https://HOST:PORT, and give the token separately")
	}
	full, bare := text, !strings.Contains(text, "://")
	if bare {
		full = "http://" + text
	}
	u, err := url.Parse(full)
	if err == nil && u.Port() != "" {
		_, err = strconv.ParseUint(u.Port(), 10, 16)
	}
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("%.100q is not the address of an HTTP API: write http://HOST:PORT or https://HOST:PORT", text)
	}
	if bare && u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), "8500")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// Client sends requests to one agent.
type Client struct {
	URL        string
	Token      string
	Datacenter string // optional; default is the agent's
	Transport  http.RoundTripper
	MaxAnswer  int64 // response size limit in bytes; default 64 MiB, about 30,000 instances
}

// Meta is the metadata parsed from a response's headers.
type Meta struct {
	Index        uint64 // X-Consul-Index, or 0 if absent
	Filtered     bool   // ACLs have removed results
	DefaultAllow bool   // the agent's default ACL policy is "allow"
}

// StatusError is returned for a response with a status other than 200.
type StatusError struct {
	Code       int
	Text       string
	Reason     fault.Reason  // see ReasonOf
	RetryAfter time.Duration // 0 if the header is absent; capped at one minute
}

func (e *StatusError) Error() string { return fmt.Sprintf("status %d %q", e.Code, e.Text) }

// Status returns the StatusError in err's chain, or the zero value if there is none.
func Status(err error) StatusError {
	if e, ok := errors.AsType[*StatusError](err); ok {
		return *e
	}
	return StatusError{}
}

// Do sends a request for path, which must be escaped and may include a query string. The body,
// in, is nil, a []byte, or a value to encode as JSON. The response is decoded into out if non-nil.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) (Meta, error) {
	req, err := c.request(ctx, method, path, in)
	if err != nil {
		return Meta{}, err
	}
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return Meta{}, err
	}
	defer resp.Body.Close()
	meta := Meta{Filtered: resp.Header.Get("X-Consul-Results-Filtered-By-Acls") == "true",
		DefaultAllow: resp.Header.Get("X-Consul-Default-Acl-Policy") == "allow"}
	meta.Index, _ = strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // 0 if it is missing
	if resp.StatusCode != http.StatusOK {
		return meta, c.refusal(resp)
	}
	limit := cmp.Or(c.MaxAnswer, 64<<20)
	body := &io.LimitedReader{R: resp.Body, N: limit + 1}
	if out != nil {
		dec := json.NewDecoder(body)
		dec.UseNumber()
		err = dec.Decode(out)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, body) // drain so that the connection can be reused
	}
	switch {
	case body.N == 0:
		return meta, fmt.Errorf("the answer of Consul's HTTP API is larger than %d MiB", limit>>20)
	case err != nil:
		return meta, fmt.Errorf("could not read the answer as JSON of Consul's API: %w", err)
	}
	return meta, nil
}

func (c *Client) request(ctx context.Context, method, path string, in any) (req *http.Request, err error) {
	body, raw := in.([]byte)
	if !raw && in != nil {
		if body, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	if req, err = http.NewRequestWithContext(ctx, method, c.URL+path, bytes.NewReader(body)); err != nil {
		return nil, err
	}
	if c.Datacenter != "" {
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&dc="+url.QueryEscape(c.Datacenter), "&")
	}
	if c.Token != "" {
		req.Header.Set("X-Consul-Token", c.Token)
	}
	return req, nil
}

func (c *Client) refusal(resp *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4096)) // ignore read errors: the status code is enough
	text := strings.TrimSpace(string(body))
	if c.Token != "" {
		text = strings.ReplaceAll(text, c.Token, "hidden")
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 if the value is an HTTP date
	return &StatusError{
		Code: resp.StatusCode, Text: text[:min(len(text), 400)], Reason: ReasonOf(resp, text),
		RetryAfter: time.Duration(min(max(seconds, 0), 60)) * time.Second,
	}
}

// ReasonOf returns the reason of an error response whose body is text, or "". Consul sends no reason, so
// fault.FromPeer derives it from their text.
func ReasonOf(resp *http.Response, text string) fault.Reason {
	var kind fault.Kind
	if resp.StatusCode == http.StatusForbidden {
		kind = fault.Denied
	}
	return fault.ReasonOf(fault.FromPeer(kind, fault.Reason(resp.Header.Get(fault.ReasonHeader)), text))
}
