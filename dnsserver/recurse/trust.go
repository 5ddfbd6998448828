package recurse

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/model/upstream"
)

// trust holds the CA certificates for verifying encrypted upstreams.
type trust struct {
	pem      []byte
	roots    *x509.CertPool // nil means the system roots
	sessions tls.ClientSessionCache
}

// loadTrust reads the CA file. If its content is unchanged, loadTrust returns old, so that existing connections stay in use.
func loadTrust(file string, old *trust) (*trust, error) {
	const key = "dns_config.recursor_ca_file"
	t := &trust{sessions: tls.NewLRUClientSessionCache(0)}
	if file != "" {
		var err error
		if t.pem, err = hclconf.ReadAgentPEM(file); err != nil {
			return nil, fault.InKey(key, "%s: %w", key, err)
		}
		if t.roots, err = x509.SystemCertPool(); err != nil {
			t.roots = x509.NewCertPool()
		}
		if !t.roots.AppendCertsFromPEM(t.pem) {
			return nil, fault.InKey(key, "%s: %s has no certificate; use a file with -----BEGIN CERTIFICATE-----", key, file)
		}
	}
	if old != nil && bytes.Equal(old.pem, t.pem) {
		return old, nil
	}
	return t, nil
}

// configFor returns the TLS configuration that verifies a server.
func (t *trust) configFor(a upstream.Address) *tls.Config {
	c := &tls.Config{ServerName: hostOf(a), RootCAs: t.roots, ClientSessionCache: t.sessions, MinVersion: tls.VersionTLS12}
	if a.Transport == upstream.HTTPS {
		c.NextProtos = []string{"h2", "http/1.1"}
	}
	return c
}

// hostOf returns the name or the IP address that a server's certificate must contain.
func hostOf(a upstream.Address) string { return cmp.Or(a.Name, a.Addr.Addr().WithZone("").String()) }
