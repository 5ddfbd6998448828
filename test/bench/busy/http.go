//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
)

// A request is a call of the HTTP API, without the agent's address.
type request struct {
	method, path string
	body         []byte
}

func get(path string) request { return request{method: http.MethodGet, path: path} }

func transaction(ops ...operation) request {
	body, _ := json.Marshal(ops) // The operations are valid JSON.
	return request{http.MethodPut, "/v1/txn", body}
}

// An endpoint is a port of an agent, with the way in which a client calls it.
type endpoint struct {
	transport    *http.Transport
	base         string // such as "http://127.0.0.1:8500"
	token        string
	uncompressed bool
}

// do sends a request, copies the reply's body to out without decompressing it, and returns the reply's index.
func (e endpoint) do(ctx context.Context, r request, out io.Writer) (index string, err error) {
	req, err := http.NewRequestWithContext(ctx, r.method, e.base+r.path, bytes.NewReader(r.body))
	if err != nil {
		return "", err
	}
	if e.token != "" {
		req.Header.Set("X-Consul-Token", e.token)
	}
	if !e.uncompressed {
		req.Header.Set("Accept-Encoding", "gzip")
	}
	resp, err := e.transport.RoundTrip(req)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", r.method, req.URL, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s: %s", r.method, req.URL, resp.Status, errorText(resp))
	}
	if _, err := io.Copy(out, resp.Body); err != nil {
		return "", fmt.Errorf("%s %s: %w", r.method, req.URL, err)
	}
	return resp.Header.Get("X-Consul-Index"), nil
}

// errorText returns the beginning of a failed reply.
func errorText(resp *http.Response) []byte {
	if resp.Header.Get("Content-Encoding") != "" {
		return []byte("(compressed)")
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // The status is the failure.
	return bytes.TrimSpace(text)
}

// read returns the body of a reply.
func (e endpoint) read(ctx context.Context, r request) ([]byte, error) {
	var body bytes.Buffer
	_, err := e.do(ctx, r, &body)
	return body.Bytes(), err
}

// decode reads the JSON at a path.
func decode[T any](ctx context.Context, e endpoint, path string) (T, error) {
	var value T
	body, err := e.read(ctx, get(path))
	if err == nil {
		err = json.Unmarshal(body, &value)
	}
	return value, err
}

// newTransport returns a transport for HTTP/1.1 that dials from 200 addresses in turn, so that the agents can keep their default
// limit of connections for each client.
func newTransport(roots *x509.CertPool) *http.Transport {
	var dials atomic.Int64
	return &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, 0, byte(1+dials.Add(1)%200))}}
			return dialer.DialContext(ctx, network, address)
		},
		TLSClientConfig:     &tls.Config{RootCAs: roots, ServerName: "localhost"},
		MaxIdleConnsPerHost: 4000,
		DisableCompression:  true,
	}
}

func readRoots(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate", file)
	}
	return roots, nil
}
