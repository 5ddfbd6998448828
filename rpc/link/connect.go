package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"consul.internal/internal/tlsx"
)

const (
	// dialTimeout bounds the TCP handshake. Beyond this time, dialing again is quicker than waiting for the kernel to retransmit
	// the SYN.
	dialTimeout = 2500 * time.Millisecond
	// handshakeTimeout bounds the steps after the TCP handshake: a proxy's CONNECT reply, TLS and the hello.
	handshakeTimeout = 5 * time.Second
)

// errLinked means that this server already has a link to the dialed server.
var errLinked = errors.New("a link to this server exists")

var errStalled = errors.New("the connection was made, but the handshake got no answer: check that this is the server port of a running server")

// refusal is a permanent failure: retries will fail too until an operator acts.
type refusal struct{ error }

func refused(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

// connect establishes a link to the server at addr. host is the name that resolved to addr. The Peer is set once the server is
// authenticated, even if the error is errLinked.
func (s *Links) connect(host, addr string, limit time.Duration) (Peer, error) {
	if !s.deps.TLS.Incoming() {
		return Peer{}, refused("links need TLS, and this server has no certificate: set ca_file, cert_file and key_file in tls.defaults")
	}
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	defer cancel()
	raw, err := s.dial(ctx, host, addr)
	if err != nil {
		return Peer{}, err
	}
	tracked := s.deps.TLS.Track(raw)
	stop := context.AfterFunc(ctx, func() { _ = tracked.Close() })
	c := tls.Client(tracked, s.deps.TLS.LinkClient(host))
	peer, err := s.handshake(c)
	if err == nil {
		err = tracked.Admit(tlsx.Peer{TLS: new(c.ConnectionState()), Dialed: s.deps.TLS.ServerName(peer.Datacenter), Link: peer.Datacenter})
	}
	if !stop() {
		err = errStalled
	}
	if err == nil {
		err = s.adopt(c, &Link{Peer: peer, Chain: c.ConnectionState().PeerCertificates, Address: addr})
	}
	if err != nil {
		_ = tracked.Close() // the first error is the one to report
	}
	return peer, err
}

// handshake performs the TLS handshake and exchanges hellos. It does not send the final confirm byte; adopt does.
func (s *Links) handshake(c *tls.Conn) (Peer, error) {
	const foreign = "check that federation.link names the server port (8300) of a server"
	if err := c.Handshake(); err != nil {
		if _, other := errors.AsType[tls.RecordHeaderError](err); other {
			return Peer{}, refused("the other end does not speak TLS: %s", foreign)
		}
		return Peer{}, fmt.Errorf("the TLS handshake failed (%v): %s, and that it has a certificate", cause(err), foreign)
	}
	state := c.ConnectionState()
	if state.NegotiatedProtocol != tlsx.LinkProtocol {
		return Peer{}, refused("the other end is not one of our servers: %s", foreign)
	}
	err := writeHello(c, hello{Peer: s.cfg.Self, Process: s.process})
	var h hello
	if err == nil {
		h, err = readHello(c)
	}
	if err != nil {
		return Peer{}, fmt.Errorf("the other end did not complete the handshake (%v): see its log", cause(err))
	}
	if err := s.deps.TLS.RequireLink(state, h.Datacenter, false); err != nil {
		return Peer{}, refusal{err}
	}
	if strings.EqualFold(h.Datacenter, s.cfg.Self.Datacenter) {
		return Peer{}, refused("that is a server of this datacenter: federation.link must name a server of another one")
	}
	if err := s.checkBranches(s.cfg.Self.Datacenter, h.Datacenter); err != nil {
		return Peer{}, refusal{err}
	}
	if h.Refusal != "" {
		return Peer{}, refused("datacenter %s refuses it: %s", h.Datacenter, h.Refusal)
	}
	return h.Peer, nil
}

// adopt sends the confirm byte and starts the link. It returns errLinked if another link to that server is up or is being
// confirmed.
func (s *Links) adopt(c *tls.Conn, l *Link) error {
	s.mu.Lock()
	old := s.links[l.key()]
	if (old != nil && old.Up()) || s.confirming[l.key()] {
		s.mu.Unlock()
		return errLinked
	}
	s.confirming[l.key()] = true
	s.mu.Unlock()
	limitUnsent(c)
	_, err := c.Write([]byte{confirm}) // the send buffer is empty, so this does not block
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.confirming, l.key())
	if err != nil {
		return cause(err)
	}
	return s.add(c, l)
}

// cause strips the addresses from a network error, so that a repeated failure has the same text.
func cause(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op != "remote error" {
		err = op.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return errBroken
	case errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err):
		return errors.New("no answer")
	}
	return err
}
