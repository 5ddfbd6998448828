package tlsx

import (
	"crypto/x509"
	"net"
	"time"
)

// PeerChains returns the certificates of each peer's newest open connection, by the peer's IP address.
func (d *Protocol) PeerChains() map[string][]*x509.Certificate {
	d.mu.Lock()
	defer d.mu.Unlock()
	chains, opened := map[string][]*x509.Certificate{}, map[string]time.Time{}
	for c := range d.conns {
		host, _, err := net.SplitHostPort(c.RemoteAddr().String())
		if err == nil && c.peer.TLS != nil && len(c.peer.TLS.PeerCertificates) > 0 && c.opened.After(opened[host]) {
			chains[host], opened[host] = c.peer.TLS.PeerCertificates, c.opened
		}
	}
	return chains
}
