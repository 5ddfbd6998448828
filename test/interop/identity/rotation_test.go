package identity

import (
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"

	"consul.internal/test/harness"
)

// TestRotation has a service of the primary datacenter and one of a secondary accept each other
// in each phase of a rotation from an EC root to an RSA one.
func TestRotation(t *testing.T) {
	dc1, dc2 := datacenter(t, 1), datacenter(t, 2)
	web, db := fetch(t, dc1, "web", peer{}), fetch(t, dc2, "db", peer{})
	rotate(t, dc1)
	newWeb, newDB := fetch(t, dc1, "web", web), fetch(t, dc2, "db", db)
	for _, c := range []struct {
		phase          string
		client, server peer
	}{
		{"before", web, db}, {"only the client has rotated", newWeb, db}, {"only the server has rotated", web, newDB},
		{"both have rotated", newWeb, newDB}, {"after", newWeb.retired(), newDB.retired()},
	} {
		t.Run(c.phase, func(t *testing.T) {
			must(t, errors.Join(openssl(t, c.client, c.server, "sslclient"), openssl(t, c.server, c.client, "sslserver")))
			must(t, errors.Join(spiffe(t, c.client, c.server), spiffe(t, c.server, c.client)))
			haproxy(t, c.client, c.server)
		})
	}
	if openssl(t, web, newDB.retired(), "sslclient") == nil || spiffe(t, web, newDB.retired()) == nil {
		t.Error("a leaf of the retired root is accepted")
	}
}

func openssl(t *testing.T, p, verifier peer, purpose string) error {
	chain := file(t, p.CertPEM)
	if out, err := exec.Command("openssl", "verify", "-x509_strict", "-purpose", purpose, "-CAfile",
		file(t, verifier.roots), "-untrusted", chain, chain).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// svid returns a peer as go-spiffe reads it. That takes keys only in the form PKCS #8.
func (p peer) svid(t *testing.T) (*x509svid.SVID, *x509bundle.Bundle) {
	key, err := exec.Command("openssl", "pkey", "-in", file(t, p.PrivateKeyPEM)).Output()
	must(t, err)
	svid, err := x509svid.Parse([]byte(p.CertPEM), key)
	must(t, err)
	bundle, err := x509bundle.Parse(svid.ID.TrustDomain(), []byte(p.roots))
	must(t, err)
	return svid, bundle
}

func spiffe(t *testing.T, p, verifier peer) error {
	svid, _ := p.svid(t)
	_, bundle := verifier.svid(t)
	_, _, err := x509svid.Verify(svid.Certificates, bundle)
	return err
}

func haproxy(t *testing.T, client, server peer) {
	start(t, "haproxy", "-db", "-f", file(t, fmt.Sprintf(`global
  maxconn 10
frontend db
  mode http
  timeout client 10s
  bind 127.0.0.1:8443 ssl crt %s ca-file %s verify required
  http-request return content-type text/plain string hello
`, file(t, server.CertPEM+server.PrivateKeyPEM), file(t, server.roots))))
	svid, bundle := client.svid(t)
	isServer := tlsconfig.AuthorizeID(spiffeid.RequireFromString(server.ServiceURI))
	harness.Within(t, time.Minute, "HAProxy", func() error {
		return get("https://127.0.0.1:8443", tlsconfig.MTLSClientConfig(svid, bundle, isServer), "hello")
	})
	if get("https://127.0.0.1:8443", tlsconfig.TLSClientConfig(bundle, isServer), "hello") == nil {
		t.Error("HAProxy answers without a client certificate")
	}
}
