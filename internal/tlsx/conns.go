package tlsx

import (
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
)

// Peer describes the other end of a connection.
type Peer struct {
	TLS    *tls.ConnectionState // nil for plain text
	Dialed string               // server name of an outgoing connection; "" for an incoming one
	Server bool                 // the peer of an incoming TLS connection must pass RequireServer
	Link   string               // the peer's datacenter if the connection is a hub link; the peer must pass RequireLink
}

// Conn is a tracked connection that CloseRefused can close. It sits beneath any TLS layer.
type Conn struct {
	net.Conn
	owner   atomic.Pointer[Protocol]
	checked atomic.Pointer[current] // the last settings that permitted the connection
	closed  atomic.Bool
	spared  atomic.Int32 // number of outstanding Spare calls

	peer   Peer
	opened time.Time
}

// Track wraps a new connection. Call it before checking the connection against the settings, and
// call Admit once the check has passed.
func (d *Protocol) Track(c net.Conn) *Conn {
	out := &Conn{Conn: c}
	out.begin(d, d.load())
	return out
}

func (c *Conn) begin(d *Protocol, cur *current) {
	c.owner.Store(d)
	c.checked.Store(cur)
}

// Admit registers the connection for CloseRefused until it is closed. It returns an error if the
// settings have been reloaded since Track and now reject the peer.
func (c *Conn) Admit(peer Peer) error {
	d := c.owner.Load()
	if d == nil {
		return nil
	}
	c.peer, c.opened = peer, time.Now()
	d.mu.Lock()
	if d.conns == nil {
		d.conns = map[*Conn]struct{}{}
	}
	if !c.closed.Load() {
		d.conns[c] = struct{}{}
	}
	d.mu.Unlock()
	return c.check()
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Close closes the connection. Further calls do nothing.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	if d := c.owner.Load(); d != nil {
		d.mu.Lock()
		delete(d.conns, c)
		d.mu.Unlock()
	}
	return c.Conn.Close()
}

// CloseRefused closes the connections, incoming or outgoing, that the current settings no longer
// allow. It returns how many it closed for each reason.
func (s *Settings) CloseRefused() map[string]int {
	closed := map[string]int{}
	for _, d := range []*Protocol{s.InternalRPC, s.HTTPS, s.GRPC} {
		d.mu.Lock()
		conns := slices.Collect(maps.Keys(d.conns))
		d.mu.Unlock()
		for _, c := range conns {
			if err := c.check(); err != nil && c.spared.Load() == 0 {
				_ = c.Close() // the next read or write fails
				closed[d.kind.block+": "+err.Error()]++
			}
		}
	}
	return closed
}

// answerDelay is how long a spared connection stays open to send its final response.
const answerDelay = 2 * time.Second

// Spare exempts a connection from CloseRefused until release is called, so that a reload request
// can be answered. If the settings then reject the connection, it is closed shortly afterwards.
// Spare ignores connections that did not come from NewListener.
func Spare(secure net.Conn) (release func()) {
	var c *conn
	if t, ok := secure.(*tls.Conn); ok {
		c, _ = t.NetConn().(*conn)
	}
	if c == nil || c.owner.Load() == nil {
		return func() {}
	}
	c.spared.Add(1)
	return func() {
		c.spared.Add(-1)
		if c.check() != nil {
			time.AfterFunc(answerDelay, func() { _ = c.Close() })
		}
	}
}

// check returns an error if the current settings reject the connection.
func (c *Conn) check() error {
	d := c.owner.Load()
	l := d.load()
	// Most reloads change no rule, and verifying thousands of certificates takes seconds.
	if !l.sameRules(c.checked.Load()) {
		// Accept a certificate that has expired since the handshake. Existing connections keep a cluster with expired certificates
		// running, so a reload must not close them.
		if err := l.permit(d.kind, c.peer, c.opened); err != nil && l.permit(d.kind, c.peer, time.Now()) != nil {
			return err
		}
	}
	c.checked.Store(l)
	return nil
}

// sameRules reports whether cur and o permit the same peers.
func (cur *current) sameRules(o *current) bool {
	if cur == o {
		return true
	}
	sameCrypto := cur.min == o.min && slices.Equal(cur.suites, o.suites) && slices.Equal(cur.curves, o.curves)
	sameTrust := cur.roots.Equal(o.roots) && (cur.cert == nil) == (o.cert == nil) && cur.identity.Rules == o.identity.Rules
	sameChecks := cur.part.VerifyIncoming == o.part.VerifyIncoming && cur.part.VerifyOutgoing == o.part.VerifyOutgoing &&
		cur.part.VerifyServerHostname == o.part.VerifyServerHostname && cur.part.UseAutoCert == o.part.UseAutoCert
	return sameCrypto && sameTrust && sameChecks
}

// permit applies the rules of a handshake to an established connection.
func (cur *current) permit(k kind, p Peer, now time.Time) error {
	outgoing := p.Dialed != ""
	switch {
	case outgoing && !cur.part.VerifyOutgoing && p.Link == "":
		return nil // verify_outgoing is off, so any connection is allowed
	case p.TLS == nil && outgoing:
		return fault.Newf(fault.Denied, "the connection is not encrypted, but verify_outgoing requires TLS; new connections use it")
	case p.TLS == nil && cur.part.VerifyIncoming:
		return fault.Newf(fault.Denied, "the connection is not encrypted, but verify_incoming requires TLS: enable TLS at the peer")
	case p.TLS == nil:
		return nil
	case p.TLS.Version < cur.min:
		return fault.Newf(fault.Denied,
			"the connection's version %s is below tls_min_version: upgrade the peer, or lower the setting", tls.VersionName(p.TLS.Version))
	case p.TLS.Version < tls.VersionTLS13 && !cur.hasSuite(p.TLS.CipherSuite):
		return fault.Newf(fault.Denied,
			"the connection's cipher suite %s is not in tls_cipher_suites: add it, or change the suites of the peer",
			tls.CipherSuiteName(p.TLS.CipherSuite))
	case len(cur.curves) > 0 && !slices.Contains(cur.curves, p.TLS.CurveID):
		return fault.Newf(fault.Denied,
			"the connection's key exchange group %s is not in tls_ecdh_curves: add it, or change the groups of the peer", p.TLS.CurveID)
	case p.Link != "":
		return cur.verifyLink(*p.TLS, p.Link, !outgoing, now)
	case outgoing:
		return cur.verifyDialed(k, *p.TLS, p.Dialed, now)
	case cur.cert == nil && !cur.part.UseAutoCert:
		return fault.Newf(fault.Denied, "this agent has no certificate for the connection: TLS needs cert_file and key_file")
	case p.Server:
		return cur.verifyServer(*p.TLS, now)
	case cur.part.VerifyIncoming:
		return cur.verifyClient(k, *p.TLS, now)
	}
	return nil
}

func (cur *current) hasSuite(id uint16) bool {
	if len(cur.suites) > 0 {
		return slices.Contains(cur.suites, id)
	}
	return slices.ContainsFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.ID == id })
}
