package link

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// maxProxyReply is the maximum size of a proxy's answer to CONNECT.
const maxProxyReply = 16 << 10

// ProxyOf returns the function for Deps.Proxy. It fails for a malformed HTTPS_PROXY, which httpproxy would ignore.
func ProxyOf(env *httpproxy.Config) func(*url.URL) (*url.URL, error) {
	always := httpproxy.Config{HTTPSProxy: env.HTTPSProxy}
	if u, _ := always.ProxyFunc()(&url.URL{Scheme: "https", Host: "hub"}); env.HTTPSProxy != "" && (u == nil || u.Hostname() == "") {
		return func(*url.URL) (*url.URL, error) { return nil, errors.New("HTTPS_PROXY is malformed") }
	}
	return env.ProxyFunc()
}

// proxyFor returns the proxy through which addr is dialed, or nil.
func (s *Links) proxyFor(addr string) (*url.URL, error) {
	if s.deps.Proxy == nil {
		return nil, nil
	}
	proxy, err := s.deps.Proxy(&url.URL{Scheme: "https", Host: addr})
	if err != nil || (proxy != nil && proxy.Scheme != "http" && proxy.Scheme != "https") {
		return nil, refused("HTTPS_PROXY must be a URL that begins with http:// or https://, with special characters percent-encoded")
	}
	return proxy, nil
}

// dial opens a TCP connection to addr. host is the name that resolved to addr; it decides whether an HTTP proxy is used.
func (s *Links) dial(ctx context.Context, host, addr string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(addr) // dialing reports a malformed address
	proxy, err := s.proxyFor(net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	soon, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if proxy == nil {
		c, err := s.deps.Dial(soon, addr)
		if err != nil {
			return nil, fmt.Errorf("%v: check that the server runs, and that firewalls allow this connection", cause(err))
		}
		return c, nil
	}
	at := net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), map[string]string{"http": "80", "https": "443"}[proxy.Scheme]))
	raw, err := s.deps.Dial(soon, at)
	if err != nil {
		return nil, fmt.Errorf("the proxy %s cannot be reached (%v): check HTTPS_PROXY", at, cause(err))
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	c := raw
	if proxy.Scheme == "https" {
		c = tls.Client(raw, &tls.Config{ServerName: proxy.Hostname(), MinVersion: tls.VersionTLS12})
	}
	if err := tunnel(c, proxy.User, addr); err != nil {
		_ = raw.Close() // the first error is the one to report
		return nil, fmt.Errorf("the proxy %s does not connect (%v): check the password in HTTPS_PROXY, allow CONNECT to this port there, "+
			"or set NO_PROXY", at, cause(err))
	}
	return c, nil
}

// tunnel asks a proxy to connect c with addr (RFC 9110, 9.3.6).
func tunnel(c net.Conn, user *url.Userinfo, addr string) error {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := req.Write(c); err != nil {
		return err
	}
	// The buffered reader cannot consume the hub's data, because a TLS server sends nothing before the ClientHello.
	reply, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, maxProxyReply)), req)
	if err != nil {
		return err
	}
	if reply.StatusCode/100 != 2 {
		return fmt.Errorf("it answers %d %s", reply.StatusCode, http.StatusText(reply.StatusCode))
	}
	return nil
}

// DialHub opens a plain connection to a server port, through the proxy that a link would use.
func (s *Links) DialHub(ctx context.Context, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr) // dialing reports a malformed address
	return s.dial(ctx, host, addr)
}
