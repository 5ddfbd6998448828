package recurse

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/upstream"
)

const dnsMessageType = "application/dns-message"

// httpSession is a connection for DNS over HTTPS (RFC 8484). It uses no proxy, and follows no redirect.
type httpSession struct {
	c    *tls.Conn
	http *http.ClientConn
	url  string
}

func newHTTPSession(ctx context.Context, c *tls.Conn, a upstream.Address) (session, error) {
	const maxHeader = 16 << 10
	t := &http.Transport{
		DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return c, nil },
		ForceAttemptHTTP2: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeader,
	}
	host := net.JoinHostPort(hostOf(a), strconv.Itoa(int(a.Addr.Port())))
	cc, err := t.NewClientConn(ctx, "https", host)
	if err != nil {
		_ = c.NetConn().Close() // the first error takes precedence
		return nil, err
	}
	return &httpSession{c, cc, "https://" + strings.TrimSuffix(host, ":443") + a.Path}, nil
}

func (s *httpSession) roundTrip(ctx context.Context, wire []byte) (response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(wire))
	if err != nil {
		return response{}, err
	}
	req.Header = http.Header{"Content-Type": {dnsMessageType}, "Accept": {dnsMessageType}, "User-Agent": {""}}
	resp, err := s.http.RoundTrip(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return response{}, fmt.Errorf("%w: HTTP status %d; check the path in the address", errGarbage, resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, dns.MaxMsgSize+1))
	if err == nil && (len(body) > dns.MaxMsgSize || !isReply(body)) {
		err = fmt.Errorf("%w: check the path in the address", errGarbage)
	}
	return response{body, ageOf(resp.Header)}, err
}

// ageOf returns the value of the Age header in seconds, or 0 if it is missing or invalid (RFC 9111, section 5.1).
func ageOf(h http.Header) uint32 {
	first, _, _ := strings.Cut(h.Get("Age"), ",")
	age, _ := strconv.ParseUint(strings.TrimSpace(first), 10, 32) // an overflow gives the highest value
	return uint32(age)
}

func (s *httpSession) closed() bool { return s.http.Err() != nil }

func (s *httpSession) close() {
	_ = s.c.NetConn().Close() // tls.Conn.Close sends an alert, which blocks if the server does not read
	_ = s.http.Close()
}
