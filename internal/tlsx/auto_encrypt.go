package tlsx

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"consul.internal/internal/fault"
)

// EnrollProtocol is the ALPN name with which a client agent asks for its certificate. Such a
// connection needs no client certificate, so it must be used for nothing else.
const EnrollProtocol = "consul-enroll"

// AutoEncrypt describes a second certificate authority, which certifies only client agents. All fields are optional.
type AutoEncrypt struct {
	// Authority names the authority in errors.
	Authority string
	// Certificate returns the agent's certificate for Part.UseAutoCert, or nil.
	Certificate func() *tls.Certificate
	// Issued reports whether a certificate claims to come from the authority. Internal RPC never verifies such a certificate against
	// ca_file, even though that file may contain the authority's root.
	Issued func(*x509.Certificate) bool
	// VerifyAgent verifies such a certificate. If it is nil, all of them are
	// rejected and EnrollProtocol is disabled.
	VerifyAgent func(chain []*x509.Certificate, now time.Time) error
}

// own returns the certificate that this agent presents, or nil.
func (cur *current) own() *tls.Certificate {
	if get := cur.cfg.AutoEncrypt.Certificate; get != nil && cur.part.UseAutoCert {
		if c := get(); c != nil {
			return c
		}
	}
	return cur.cert
}

// isAutoCert reports whether the peer presented a certificate of the AutoEncrypt authority.
func (cur *current) isAutoCert(cs tls.ConnectionState) bool {
	return cur.cfg.AutoEncrypt.Issued != nil && len(cs.PeerCertificates) > 0 && cur.cfg.AutoEncrypt.Issued(cs.PeerCertificates[0])
}

func (cur *current) errAutoServer() error {
	return fault.Newf(fault.Denied, `the certificate comes from %s, which cannot certify servers: `+
		`create one with "consul tls cert create -server"`, cur.cfg.AutoEncrypt.Authority)
}

// verifyClient checks the peer of an incoming connection under verify_incoming.
func (cur *current) verifyClient(k kind, cs tls.ConnectionState, now time.Time) error {
	switch {
	case !k.anyName || !cur.isAutoCert(cs):
		return cur.verify(raw(cs), "", x509.ExtKeyUsageClientAuth, now)
	case cur.cfg.AutoEncrypt.VerifyAgent == nil:
		return fault.Newf(fault.Denied,
			"the certificate comes from %s, which this server accepts only with auto_encrypt.allow_tls: "+
				"set that, or give the agent a certificate of the CA in ca_file", cur.cfg.AutoEncrypt.Authority)
	}
	return fault.With(fault.Denied, cur.cfg.AutoEncrypt.VerifyAgent(cs.PeerCertificates, now))
}

// requireAgent configures c, for the server port, to require a certificate that verifyClient accepts.
func (cur *current) requireAgent(c *tls.Config, k kind) {
	c.ClientAuth = tls.RequireAndVerifyClientCert // in this mode the TLS alert tells the peer the reason
	if cur.cfg.AutoEncrypt.VerifyAgent != nil {
		c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, nil
	}
	c.VerifyPeerCertificate = func(chain [][]byte, verified [][]*x509.Certificate) error {
		certs, err := x509.ParseCertificates(slices.Concat(chain...))
		if err != nil {
			return err
		}
		cs := tls.ConnectionState{PeerCertificates: certs}
		if len(verified) > 0 && !cur.isAutoCert(cs) {
			return cur.permitChains(verified, false)
		}
		return cur.verifyClient(k, cs, time.Now())
	}
}
