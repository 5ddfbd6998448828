package tlsx

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
)

// ExchangeProtocol is the ALPN name with which a machine enrols or renews.
// Its handshake proves only that the client holds its key, so the connection must be used for nothing else.
const ExchangeProtocol = "consul-exchange"

// Identity is the certificate of an enrolled agent. It replaces cert_file, adds to ca_file, and turns all verification on.
type Identity struct {
	Certificate *tls.Certificate
	Roots       []*x509.Certificate // the newest last
	// Permit accepts or rejects a peer based on its verified chain. link is true for a link between datacenters.
	Permit func(chain []*x509.Certificate, link bool) error
	// Rules is a version number that changes whenever Permit may refuse a peer that it previously accepted.
	Rules int
}

// SetIdentity applies id to new handshakes, even after a Reload. CloseRefused applies it to the open connections.
func (d *Protocol) SetIdentity(id *Identity) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.identity = id
	d.publish()
}

func (d *Protocol) setFiles(files *current) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files = files
	d.publish()
}

// publish combines the files with the identity. The caller holds d.mu.
func (d *Protocol) publish() {
	if d.identity == nil {
		d.now.Store(d.files)
		return
	}
	l := *d.files.parsedSettings
	l.identity, l.cert, l.warnings = *d.identity, d.identity.Certificate, nil
	l.part.VerifyIncoming, l.part.VerifyOutgoing, l.part.VerifyServerHostname, l.part.UseAutoCert = true, true, true, false
	l.roots = cmp.Or(l.roots, x509.NewCertPool()).Clone()
	for _, root := range d.identity.Roots {
		l.roots.AddCert(root)
		l.authorityEnd = root.NotAfter
	}
	d.now.Store(&current{cfg: d.files.cfg, parsedSettings: &l})
}

func (l *parsedSettings) enrolled() bool { return l.identity.Permit != nil }

// permitChains applies Identity.Permit to all verified chains of a peer.
func (l *parsedSettings) permitChains(chains [][]*x509.Certificate, link bool) error {
	if !l.enrolled() {
		return nil
	}
	for _, chain := range chains {
		if err := l.identity.Permit(chain, link); err != nil {
			return err
		}
	}
	return nil
}
