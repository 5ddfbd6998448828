package api_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestTLS checks that a client agent with a certificate can use the servers over mutual
// TLS and one without cannot. It also checks that HTTPS requires a client certificate,
// and that a reload loads new certificate files.
func TestTLS(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		ca, caPEM := lab.LongAuthority(t)
		caFile := harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
		settings := func(name string) string {
			return fmt.Sprintf(`tls { defaults { ca_file = %q cert_file = %q key_file = %q verify_incoming = true verify_outgoing = true }
internal_rpc { verify_server_hostname = true } } ports { https = 8501 }`, caFile,
				filepath.Join(dir, name, "cert.pem"), filepath.Join(dir, name, "key.pem"))
		}
		lab.CertificateOf(t, filepath.Join(dir, "server"), ca, tlsx.Server, "dc1", -time.Hour, time.Hour)
		cluster, server := lab.StartServer(t, "-bootstrap", "-hcl="+settings("server"))

		own := lab.CertificateOf(t, filepath.Join(dir, "client"), ca, tlsx.Client, "dc1", -time.Hour, time.Hour)
		client := cluster.Launch("client", "", "-retry-join="+server.IP, "-hcl="+settings("client"))
		client.AwaitReady()

		plain := cluster.Launch("plain", "",
			"-retry-join="+server.IP, "-hcl=performance { rpc_hold_timeout = \"1s\" }")
		cluster.Eventually(lab.Freshness, "the plain agent in the pool", func() error {
			m, err := plain.Client.Agent().Members(false)
			return lab.Unless(err == nil && len(m) == 3, "got %d members, %v; want 3", len(m), err)
		})
		if nodes, _, err := plain.Client.Catalog().Nodes(nil); err == nil {
			t.Errorf("an agent without a certificate got %v", nodes)
		}

		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(caPEM)
		get := func(certs ...tls.Certificate) (*x509.Certificate, error) {
			tr := server.Node.Transport()
			tr.TLSClientConfig = &tls.Config{RootCAs: pool, Certificates: certs}
			r, err := (&http.Client{Transport: tr, Timeout: 10 * time.Second}).Get("https://127.0.0.1:8501/v1/status/leader")
			if err != nil {
				return nil, err
			}
			if err := r.Body.Close(); err != nil {
				return nil, err
			}
			return r.TLS.PeerCertificates[0], nil
		}
		if _, err := get(); err == nil {
			t.Error("HTTPS accepted a client without a certificate")
		}
		first, err := get(own)
		if err != nil {
			t.Fatal(err)
		}
		renewed := lab.CertificateOf(t, filepath.Join(dir, "server"), ca, tlsx.Server, "dc1", -time.Hour, time.Hour)
		if err := server.Client.Agent().Reload(); err != nil {
			t.Fatal(err)
		}
		second, err := get(own)
		if err != nil {
			t.Fatal(err)
		}
		want, err := x509.ParseCertificate(renewed.Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		if second.Equal(first) || !second.Equal(want) {
			t.Error("the reload did not load the new certificate")
		}
		// A reload refuses a broken certificate file and keeps the loaded certificate.
		block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("no")})
		if err := os.WriteFile(filepath.Join(dir, "server", "cert.pem"), block, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := server.Client.Agent().Reload(); err == nil {
			t.Error("a broken certificate was accepted")
		}
		if third, err := get(own); err != nil || !third.Equal(second) {
			t.Errorf("after a refused reload: %v", err)
		}
	})
}
