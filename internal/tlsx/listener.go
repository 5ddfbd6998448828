package tlsx

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

// refusalDelay is how long a connection stays open after a refused handshake, at most.
// net/http waits as long before it closes a connection that the client still writes to.
const refusalDelay = 500 * time.Millisecond

// requestPause is how long a client may pause between the parts of its first request.
const requestPause = 50 * time.Millisecond

// What a record begins with. While a server judges a client, it sends handshake records,
// and an alert if it refuses the client: as such, or encrypted with TLS 1.3.
const (
	alert     = 21
	encrypted = 23
)

// NewListener is tls.NewListener, except that a client learns why its handshake was
// refused. With TLS 1.3 a client sends its request before the server has judged its
// certificate. If the connection were closed at once, the request would be answered by
// a reset, and many clients would report that instead of the alert.
//
// With a configuration of Protocol.Server, the connections are subject to CloseRefused.
func NewListener(l net.Listener, cfg *tls.Config) net.Listener {
	return &listener{Listener: l, cfg: watched(cfg)}
}

type listener struct {
	net.Listener
	cfg *tls.Config
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(&conn{Conn: &Conn{Conn: c}}, l.cfg), nil
}

// watched returns a configuration that notifies a conn when its handshake begins and
// when the client is accepted.
func watched(cfg *tls.Config) *tls.Config {
	out := cfg.Clone()
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := hello.Conn.(*conn)
		c.judging.Store(true)
		mine := cfg
		if cfg.GetConfigForClient != nil {
			found, err := cfg.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			if found != nil {
				mine = found
			}
		}
		mine = mine.Clone()
		verify := mine.VerifyConnection
		mine.VerifyConnection = func(cs tls.ConnectionState) error {
			if verify != nil {
				if err := verify(cs); err != nil {
					return err
				}
			}
			c.judging.Store(false)
			return nil
		}
		return mine, nil
	}
	return out
}

// conn is a connection below TLS.
type conn struct {
	*Conn
	judging atomic.Bool // the handshake has begun, and the client is not accepted yet
	refused atomic.Bool // the client was sent an alert instead
}

// Write holds a refusal back until the client has sent its first request, where it may do
// so. HTTP/2 clients drop the reason of a connection that ends before.
func (c *conn) Write(p []byte) (int, error) {
	if c.judging.Load() && len(p) > 0 && (p[0] == alert || p[0] == encrypted) {
		c.refused.Store(true)
		if p[0] == encrypted {
			drain(c.Conn, requestPause)
		}
	}
	return c.Conn.Write(p)
}

// Close closes the connection, after a refusal when the client has done so.
func (c *conn) Close() error {
	if c.refused.Swap(false) {
		drain(c.Conn, refusalDelay)
	}
	return c.Conn.Close()
}

// Drain closes a connection whose client was refused. It first waits until the client,
// which may still be sending, has read the reason and closed its side.
func Drain(c net.Conn) {
	drain(c, refusalDelay)
	_ = c.Close() // the client is gone
}

// drain reads what a client sends, until it ends or pauses.
func drain(c net.Conn, pause time.Duration) {
	buf := make([]byte, 4<<10)
	for end := time.Now().Add(refusalDelay); ; {
		next := time.Now().Add(pause)
		if next.After(end) {
			next = end
		}
		if c.SetReadDeadline(next) != nil {
			return
		}
		if _, err := c.Read(buf); err != nil {
			return
		}
	}
}
