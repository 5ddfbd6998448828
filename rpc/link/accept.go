package link

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
)

const (
	// maxLinks is the number of links that a server accepts.
	maxLinks = 8192
	// maxLinksPerDatacenter keeps one site from using up maxLinks.
	maxLinksPerDatacenter = 64
)

// Accept establishes a link on a connection that has negotiated tlsx.LinkProtocol. The caller must have set a deadline on c. Once
// the certificate is verified, Accept calls admit, which removes that deadline. The caller closes c if Accept returns false.
func (s *Links) Accept(c *tls.Conn, admit func(tlsx.Peer) error) bool {
	h, err := readHello(c)
	if err != nil {
		return false
	}
	from, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	state := c.ConnectionState()
	if err := s.check(h, state); err != nil {
		s.noteRefused(from, h.Datacenter, err)
		// c is closed next
		_ = writeHello(c, hello{Peer: Peer{Datacenter: s.cfg.Self.Datacenter}, Refusal: printable(err.Error(), maxText)})
		return false
	}
	var last [1]byte
	if writeHello(c, hello{Peer: s.cfg.Self}) != nil {
		return false
	}
	if _, err := io.ReadFull(c, last[:]); err != nil || last[0] != confirm {
		return false
	}
	if admit(tlsx.Peer{TLS: &state, Link: h.Datacenter}) != nil {
		return false
	}
	limitUnsent(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &Link{Peer: h.Peer, Chain: state.PeerCertificates, Incoming: true, Address: from, process: h.Process}
	return s.room(h) == nil && s.add(c, l) == nil
}

// check returns the reason for refusing a link, or nil.
func (s *Links) check(h hello, state tls.ConnectionState) error {
	switch {
	case h.Refusal != "", h.Gossip.Addr() != gossip.Placeholder(h.Datacenter, h.ID):
		return errHello
	case strings.EqualFold(h.Datacenter, s.cfg.Self.Datacenter):
		return fmt.Errorf("both servers are of datacenter %s; federation.link must name a server of another one", h.Datacenter)
	case !s.cfg.Self.Gossip.IsValid():
		return errors.New("the hub is not in the WAN pool; set its ports.serf_wan")
	}
	if err := s.deps.TLS.RequireLink(state, h.Datacenter, true); err != nil {
		return err
	}
	if err := s.checkBranches(h.Datacenter, s.cfg.Self.Datacenter); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.room(h)
}

// room returns an error if the new link would exceed a limit, or if another process with the same node ID already has a working
// link. The caller holds s.mu.
func (s *Links) room(h hello) error {
	if old := s.links[key{h.Datacenter, h.ID, true}]; old != nil {
		if old.process != h.Process && old.Up() {
			return fmt.Errorf("another server with the node ID %s has a link from %s; "+
				"if one is a copy of the other, give it an empty data directory and names of its own", h.ID, old.Address)
		}
		return nil
	}
	same := 0
	for k := range s.links {
		if k.incoming && strings.EqualFold(k.datacenter, h.Datacenter) {
			same++
		}
	}
	switch {
	case same >= maxLinksPerDatacenter:
		return fmt.Errorf("the hub has %d links from datacenter %s, which is the limit; use fewer servers there", same, h.Datacenter)
	case len(s.links) >= maxLinks:
		return fmt.Errorf("the hub has %d links, which is the limit; link this site to another hub", len(s.links))
	}
	return nil
}
