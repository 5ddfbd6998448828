package api_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// mutualTLSService is an HTTPS service that requires a client certificate of its CA.
type mutualTLSService struct {
	*httptest.Server
	mu   sync.Mutex
	seen string // serial number of the last client certificate
}

func (d *mutualTLSService) last() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen
}

func newMutualTLSService(t *testing.T, own tls.Certificate, callers *x509.CertPool) *mutualTLSService {
	d := &mutualTLSService{Server: httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter,
		_ *http.Request) {
		_, _ = io.WriteString(w, "well")
	}))}
	d.EnableHTTP2 = true
	d.Config.ErrorLog = log.New(io.Discard, "", 0) // drops the handshake errors of checks without a certificate
	d.TLS = &tls.Config{
		Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: callers,
		// In TLS 1.3 the client's handshake ends before the service has verified its
		// certificate.
		MaxVersion: tls.VersionTLS12,
		VerifyConnection: func(cs tls.ConnectionState) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.seen = cs.PeerCertificates[0].SerialNumber.String()
			return nil
		},
	}
	d.StartTLS()
	t.Cleanup(d.Close)
	return d
}

// TestAgentTLSForChecks checks that checks of services that require a client
// certificate fail by default and pass with enable_agent_tls_for_checks. After a reload
// the checks present the renewed certificate.
// It runs in real time, because checks dial the kernel's sockets.
func TestAgentTLSForChecks(t *testing.T) {
	dir := t.TempDir()
	ca, caPEM := lab.LongAuthority(t)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(caPEM)
	caFile := harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
	service := newMutualTLSService(t, lab.CertificateOf(t, filepath.Join(dir, "service"), ca, tlsx.Server, "dc1",
		-time.Hour, time.Hour), pool)
	at := service.Listener.Addr().String()
	addr, own := harness.Loopback(t), filepath.Join(dir, "own")
	lab.CertificateOf(t, own, ca, tlsx.Server, "dc1", -time.Hour, time.Hour, addr)
	harness.Write(t, filepath.Join(dir, "conf", "agent.hcl"), fmt.Sprintf(`
service { name = "web" port = 443 }
checks = [
  { id = "http", name = "http", service_id = "web", http = "https://%[1]s/", interval = "1s" },
  { id = "http-any", name = "http-any", service_id = "web", http = "https://%[1]s/", interval = "1s", tls_skip_verify = true },
  { id = "tcp", name = "tcp", service_id = "web", tcp = "%[1]s", tcp_use_tls = true, interval = "1s" },
  { id = "h2ping-any", name = "h2ping-any", service_id = "web", h2ping = "%[1]s", interval = "1s", tls_skip_verify = true },
]
tls {
  defaults { ca_file = "none.pem" cert_file = "none.pem" key_file = "none.pem" }
  internal_rpc { ca_file = %[2]q cert_file = %[3]q key_file = %[4]q }
  https { ca_file = %[2]q cert_file = %[3]q key_file = %[4]q }
}`, at, caFile, filepath.Join(own, "cert.pem"), filepath.Join(own, "key.pem")))
	args := []string{"-server", "-bootstrap", "-data-dir=" + filepath.Join(dir, "data"), "-config-dir=" + filepath.Join(dir, "conf")}
	ids := []string{"http", "http-any", "tcp", "h2ping-any"}
	// judged waits until all checks have run and have the status, and returns them.
	judged := func(n *lab.Real, status string) map[string]*api.AgentCheck {
		t.Helper()
		var all map[string]*api.AgentCheck
		harness.Await(t, "all checks "+status, func() bool {
			var err error
			if all, err = n.Client.Agent().Checks(); err != nil {
				t.Fatal(err)
			}
			for _, id := range ids {
				if all[id] == nil || all[id].Output == "" || all[id].Status != status {
					return false
				}
			}
			return true
		})
		return all
	}

	n := lab.StartReal(t, addr, args...)
	for id, c := range judged(n, api.HealthCritical) {
		if !strings.Contains(c.Output, "certificate") && !strings.Contains(c.Output, "handshake failure") {
			t.Errorf("%s without the key: %q", id, c.Output)
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}

	n = lab.StartReal(t, addr, append(args, "-hcl=enable_agent_tls_for_checks = true")...)
	judged(n, api.HealthPassing)
	first := service.last()
	renewed := lab.CertificateOf(t, own, ca, tlsx.Server, "dc1", -time.Hour, time.Hour, addr).Leaf.SerialNumber.String()
	if first == "" || first == renewed {
		t.Fatalf("the service was shown %q", first)
	}
	if err := n.Client.Agent().Reload(); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "a check with the new certificate", func() bool { return service.last() == renewed })
	judged(n, api.HealthPassing)
}
