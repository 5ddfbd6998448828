package push

import (
	"crypto/tls"
	"net"
	"slices"
	"time"
)

// unacknowledgedLimit is how long data sent to an agent may stay unacknowledged before the connection is closed. By then the agent
// has long abandoned the connection. If a firewall drops the agent's FIN, the kernel would otherwise retransmit for 15 minutes.
const unacknowledgedLimit = 10 * time.Second

// Connected returns the case-folded names of the client agents that have a session with this server and can report their check
// results.
func (s *Server) Connected() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, conns := range s.byNode {
		if slices.ContainsFunc(conns, (*conn).canReport) {
			names = append(names, name)
		}
	}
	return names
}

// canReport reports whether the agent can send its check results. An agent with an expired certificate cannot, because it cannot
// reopen its RPC connection. However, the agent may have renewed its certificate since this session began. canReport therefore
// returns false only if the session's certificate has expired and the agent also has unsent results.
func (c *conn) canReport() bool {
	if c.expires.IsZero() || time.Now().Before(c.expires) || !c.pings.offered {
		return true
	}
	last, nodeID := c.ping(pingPause)
	return nodeID == "" || last.Synced
}

// expiryOf returns when the peer's certificate expires, or zero if the peer presented no certificate.
func expiryOf(c net.Conn) time.Time {
	for {
		switch layer := c.(type) {
		case interface{ ConnectionState() tls.ConnectionState }:
			if chain := layer.ConnectionState().PeerCertificates; len(chain) > 0 {
				return chain[0].NotAfter
			}
			return time.Time{}
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		default:
			return time.Time{}
		}
	}
}
