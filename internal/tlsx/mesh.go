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

// Mesh connects the settings to the certificate authority of the service mesh. All fields are
// optional.
type Mesh struct {
	// Certificate returns the agent's certificate for Part.UseAutoCert, or nil.
	Certificate func() *tls.Certificate
	// Issued reports whether a certificate carries a mesh identity. Internal RPC never verifies a mesh certificate against ca_file,
	// even though that file may contain the mesh's root.
	Issued func(*x509.Certificate) bool
	// VerifyAgent verifies a client's mesh certificate. If it is nil, all mesh certificates are
	// rejected and EnrollProtocol is disabled.
	VerifyAgent func(chain []*x509.Certificate, now time.Time) error
}

// own returns the certificate that this agent presents, or nil.
func (cur *current) own() *tls.Certificate {
	if get := cur.cfg.Mesh.Certificate; get != nil && cur.part.UseAutoCert {
		if c := get(); c != nil {
			return c
		}
	}
	return cur.cert
}

// ofMesh reports whether the peer presented a mesh certificate.
func (cur *current) ofMesh(cs tls.ConnectionState) bool {
	return cur.cfg.Mesh.Issued != nil && len(cs.PeerCertificates) > 0 && cur.cfg.Mesh.Issued(cs.PeerCertificates[0])
}

var errMeshServer = fault.Newf(fault.Denied,
	"the certificate comes from the mesh's authority, which cannot certify servers: create one with \"consul tls cert create -server\"")

// verifyClient checks the peer of an incoming connection under verify_incoming.
func (cur *current) verifyClient(k kind, cs tls.ConnectionState, now time.Time) error {
	switch {
	case !k.anyName || !cur.ofMesh(cs):
		return cur.verify(raw(cs), "", x509.ExtKeyUsageClientAuth, now)
	case cur.cfg.Mesh.VerifyAgent == nil:
		return fault.Newf(fault.Denied,
			"the certificate comes from the mesh's authority, which this server accepts only with auto_encrypt.allow_tls: "+
				"set that, or give the agent a certificate of the CA in ca_file")
	}
	return fault.With(fault.Denied, cur.cfg.Mesh.VerifyAgent(cs.PeerCertificates, now))
}

// requireAgent configures c, for the server port, to require a certificate that verifyClient accepts.
func (cur *current) requireAgent(c *tls.Config, k kind) {
	c.ClientAuth = tls.RequireAndVerifyClientCert // in this mode the TLS alert tells the peer the reason
	if cur.cfg.Mesh.VerifyAgent != nil {
		c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, nil
	}
	c.VerifyPeerCertificate = func(chain [][]byte, verified [][]*x509.Certificate) error {
		certs, err := x509.ParseCertificates(slices.Concat(chain...))
		if err != nil {
			return err
		}
		cs := tls.ConnectionState{PeerCertificates: certs}
		if len(verified) > 0 && !cur.ofMesh(cs) {
			return cur.permitChains(verified, false)
		}
		return cur.verifyClient(k, cs, time.Now())
	}
}
