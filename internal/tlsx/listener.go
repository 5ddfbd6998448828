package tlsx

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"consul.internal/internal/cpu"
)

// refusalDelay is the longest a connection stays open after a refused handshake. It matches
// net/http's delay before closing a connection that the client is still writing to.
const refusalDelay = 500 * time.Millisecond

// requestPause is how long a client may pause between the parts of its first request.
const requestPause = 50 * time.Millisecond

// TLS record content types. While verifying a client, a server sends only handshake records
// unless it refuses the client. It then sends an alert, which TLS 1.3 wraps in an encrypted record.
const (
	alert     = 21
	encrypted = 23
)

// NewListener is like tls.NewListener, but ensures that a client learns why its handshake was
// refused. With TLS 1.3, a client sends its request before the server has verified the client's
// certificate. If the server closed the connection immediately, the request would trigger a TCP
// reset, and many clients would report the reset instead of the alert.
//
// If cfg comes from Protocol.Server, the connections are subject to CloseRefused.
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
// when the client is accepted. It also paces the handshakes, because clients reconnect in crowds.
func watched(cfg *tls.Config) *tls.Config {
	out, handshakes := cfg.Clone(), cpu.NewTurnstile()
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c := hello.Conn.(*conn)
		handshakes.Pass(hello.Context())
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

// conn sits beneath TLS on an accepted connection and makes sure that a refusal reaches the client.
type conn struct {
	*Conn
	judging atomic.Bool // the handshake has begun, and the client is not accepted yet
	refused atomic.Bool // an alert refusing the client has been sent
}

// Write delays a TLS 1.3 refusal until the client has sent its first request. HTTP/2 clients
// discard the alert if the connection ends before then.
func (c *conn) Write(p []byte) (int, error) {
	if c.judging.Load() && len(p) > 0 && (p[0] == alert || p[0] == encrypted) {
		c.refused.Store(true)
		if p[0] == encrypted {
			drain(c.Conn, requestPause)
		}
	}
	return c.Conn.Write(p)
}

// Close closes the connection. After a refusal, it first waits briefly for the client to close.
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

// drain discards input until the client closes the connection or sends nothing for pause. It returns after refusalDelay at the
// latest.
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
