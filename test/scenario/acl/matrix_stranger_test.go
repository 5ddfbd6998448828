package acl_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestHTTPWithoutTokenWritesNothing sends every request without a token, over HTTPS with the certificate of a client agent. None
// may add to the log.
func TestHTTPWithoutTokenWritesNothing(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, caPEM := lab.LongAuthority(t)
		lab.CertificateOf(t, dir, ca, tlsx.Server, "dc1", -time.Hour, time.Hour)
		m := newMatrix(t, "-hcl", fmt.Sprintf(`ports { https = 8501 }
		tls { https { ca_file = %q cert_file = %q key_file = %q verify_incoming = true } }`,
			harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM)), filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")))
		m.url = "https://127.0.0.1:8501"
		own, roots := lab.CertificateOf(t, t.TempDir(), ca, tlsx.Client, "dc1", -time.Hour, time.Hour), x509.NewCertPool()
		roots.AppendCertsFromPEM(caPEM)
		rows := readHTTPMatrix(t)
		c := m.newHTTPClient()
		c.Transport.(*http.Transport).TLSClientConfig = &tls.Config{
			RootCAs: roots, ServerName: "server.dc1.consul", Certificates: []tls.Certificate{own},
		}
		m.checkRoutes(rows)
		ask(m, rpc.CARoots, &rpc.CARootsRequest{Create: true}) // the first request for the public roots creates the authority

		const tries = 5 // the agent's own writes can fall into a request, but not into each
		for _, r := range rows {
			wrote := 0
			for range tries {
				before := m.Store.RaftStatus().Last
				if _, err := m.request(c, r, new(bearer), ""); err != nil {
					t.Fatal(err)
				}
				if m.Store.RaftStatus().Last == before {
					break
				}
				wrote++
			}
			if wrote == tries {
				t.Errorf("%s writes to the log", r.name())
			}
		}
	})
}
