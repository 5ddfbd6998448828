package tlsx

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
)

// LinkProtocol is the ALPN name of a link between the servers of two datacenters. The TLS handshake verifies no certificate,
// because the peers exchange their datacenter names only afterwards. Both ends then call RequireLink.
const LinkProtocol = "consul-link"

// LinkClient returns the configuration for dialing a link to a hub. host is sent as SNI for load balancers, but is not verified.
func (d *Protocol) LinkClient(host string) *tls.Config {
	c := d.Client(host)
	c.NextProtos, c.VerifyConnection = []string{LinkProtocol}, nil
	return c
}

// RequireLink returns an error unless the peer has a server certificate for datacenter, signed by a trusted CA. The check applies
// regardless of verify_incoming, verify_outgoing and verify_server_hostname. incoming is true if the peer dialed.
func (d *Protocol) RequireLink(cs tls.ConnectionState, datacenter string, incoming bool) error {
	return d.load().verifyLink(cs, datacenter, incoming, time.Now())
}

func (cur *current) verifyLink(cs tls.ConnectionState, datacenter string, incoming bool, now time.Time) error {
	if cur.isAutoCert(cs) {
		return cur.errAutoServer()
	}
	name, usage, whose := cur.cfg.serverName(datacenter), x509.ExtKeyUsageServerAuth, "the hub's"
	if incoming {
		usage, whose = x509.ExtKeyUsageClientAuth, "the site's"
	}
	chains, err := cur.chains(raw(cs), name, usage, now)
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fault.Newf(fault.Denied, "%s certificate is signed by another CA: give all datacenters the same CA in ca_file", whose)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return fault.Newf(fault.Denied, "%s certificate is not for %s: correct datacenter there, "+
			"or create one with \"consul tls cert create -server -dc %s\"", whose, name, shell.Word(datacenter))
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return fault.Newf(fault.Denied, "%s certificate is valid from %s to %s only: renew it, or correct the clock",
			whose, day(invalid.Cert.NotBefore), day(invalid.Cert.NotAfter))
	}
	return cmp.Or(err, cur.permitChains(chains, true))
}
