package tlsx

import (
	"crypto/x509"
	"net"
	"time"
)

// PeerChains returns the certificates of each peer's newest open connection. The key describes the peer by its IP address
// and its subject, because peers behind NAT share an address.
func (d *Protocol) PeerChains() map[string][]*x509.Certificate {
	d.mu.Lock()
	defer d.mu.Unlock()
	chains, opened := map[string][]*x509.Certificate{}, map[string]time.Time{}
	for c := range d.conns {
		host, _, err := net.SplitHostPort(c.RemoteAddr().String())
		if err != nil || c.peer.TLS == nil || len(c.peer.TLS.PeerCertificates) == 0 {
			continue
		}
		chain := c.peer.TLS.PeerCertificates
		if peer := host + " (" + chain[0].Subject.CommonName + ")"; c.opened.After(opened[peer]) {
			chains[peer], opened[peer] = chain, c.opened
		}
	}
	return chains
}
