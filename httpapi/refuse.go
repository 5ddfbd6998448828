package httpapi

import (
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"consul.internal/internal/connlimit"
	"go.uber.org/zap"
)

const (
	// tooManyConns is Consul's response to clients with too many connections.
	tooManyConns = "Your IP is issuing too many concurrent connections, please rate limit your calls\n"
	// maxLingering limits how many refused connections are kept open for lingerTime to let
	// the client receive the response.
	maxLingering = 64
	lingerTime   = 200 * time.Millisecond
)

func connLimits(cfg *Config) connlimit.Limits {
	return connlimit.Limits{
		Total: connlimit.FileShare(connParts, maxConns), PerAddress: cfg.MaxConnsPerClient, Replace: true, WaitingBytes: MaxWaiting,
	}
}

const (
	// connErrorRate limits how many connection errors, such as failed TLS handshakes, are
	// logged per second after an initial burst of connErrorBurst. This keeps clients from
	// filling the disk.
	connErrorRate  = 1
	connErrorBurst = 20
)

// lingeringConns counts refused connections that are still open.
type lingeringConns struct{ count atomic.Int64 }

// totalReached describes the limit on the connections of all clients.
func totalReached(limit int) string {
	text := "all clients together have reached the agent's limit of " + strconv.Itoa(limit) + " HTTP connections"
	if limit < maxConns {
		return text + ", a quarter of its open files; raise LimitNOFILE"
	}
	return text + "; spread the clients over more agents"
}

// refuse sends a 429 response on a connection that exceeds a limit, then closes it. The response
// is plaintext, so TLS clients cannot read it.
func (s *Server) refuse(c net.Conn, r connlimit.Refusal) {
	text, cause := tooManyConns, "its client has reached limits.http_max_conns_per_client; close idle connections or raise that limit"
	if r.Total {
		cause = totalReached(r.Limit)
		text = "Too many concurrent connections: " + cause + "\n"
	}
	if s.refusalLog.Allow(refusalLogInterval) {
		s.log.Warn("refused an HTTP connection, because "+cause, zap.Stringer("from", r.From), zap.Int("limit", r.Limit))
	}
	if s.lingering.count.Add(1) > maxLingering {
		s.lingering.count.Add(-1)
		_ = c.Close() // too many lingering connections; close without responding
		return
	}
	// The response fits into the socket's buffer. Errors mean that the client has disconnected.
	_ = c.SetWriteDeadline(time.Now().Add(lingerTime))
	_, _ = c.Write([]byte("HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: " +
		strconv.Itoa(len(text)) + "\r\n\r\n" + text))
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.CloseWrite()
	}
	time.AfterFunc(lingerTime, func() {
		_ = c.Close()
		s.lingering.count.Add(-1)
	})
}
