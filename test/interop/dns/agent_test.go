package dns

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// root skips the test unless it runs as root.
func root(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: needs root, for port 53 and a mount namespace")
	}
}

// place returns the address and port for a program to listen on. BIND accepts only
// addresses that are assigned to an interface.
func place(t *testing.T, program string) (addr, port string) {
	t.Helper()
	if program != "named" {
		return harness.Loopback(t), "53"
	}
	return "127.0.0.1", harness.Port(t)
}

// agent is a consul server process.
type agent struct {
	harness.Agent
	t *testing.T
}

// newAgent starts an agent with DNS on port 53, DNS over TLS and HTTPS.
func newAgent(t *testing.T, addr, config string) *agent {
	t.Helper()
	dir := t.TempDir()
	cert, key := certificate(t, addr)
	write(t, filepath.Join(dir, "cert.pem"), cert)
	write(t, filepath.Join(dir, "key.pem"), key)
	write(t, filepath.Join(dir, "agent.hcl"), fmt.Appendf(nil, `
node_name = "n1"
ports { dns = 53 dns_tls = 853 https = 8501 grpc = -1 serf_wan = -1 }
tls { https { cert_file = %q key_file = %q } }
%s`, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), config))
	a := &agent{harness.Agent{Addr: addr, Dir: dir}, t}
	a.Start(t, "-server", "-bootstrap-expect=1", "-data-dir=data", "-log-level=debug", "-config-file=agent.hcl")
	poll(t, "the node in the catalog", func() string {
		return a.dig("n1.node.consul", "A")
	}, addr)
	return a
}

func write(t *testing.T, file string, text []byte) {
	t.Helper()
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// put sends a PUT request that must succeed.
func (a *agent) put(path, body string) {
	a.t.Helper()
	if _, err := a.Call(a.t.Context(), http.MethodPut, path, body); err != nil {
		a.t.Fatal(err)
	}
}

// register registers a service with a passing check.
func (a *agent) register(name, addr string) {
	a.t.Helper()
	a.put("/v1/agent/service/register", fmt.Sprintf(
		`{"Name": %q, "Address": %q, "Port": 8080, "Tags": ["v1"], "Check": {"CheckID": %q, "TTL": "1h", "Status": "passing"}}`, name, addr, name))
}

// fail makes the check of a service critical.
func (a *agent) fail(name string) {
	a.t.Helper()
	a.put("/v1/agent/check/fail/"+name, "")
}

func (a *agent) dig(args ...string) string {
	return dig(a.t, append([]string{"@" + a.Addr}, args...)...)
}

// logged returns how often a text occurs in the agent's log.
func (a *agent) logged(text string) int {
	a.t.Helper()
	return strings.Count(a.Output(a.t), text)
}

// dig returns the data of the answers, sorted, or the response code if there are none.
func dig(t *testing.T, args ...string) string {
	t.Helper()
	out := output(t, "dig", append(args, "+time=1", "+tries=1", "+noall", "+comments", "+answer")...)
	var data []string
	code := "no reply"
	for line := range strings.Lines(out) {
		if _, after, ok := strings.Cut(line, "status: "); ok {
			code, _, _ = strings.Cut(after, ",")
		}
		if f := strings.Fields(line); len(f) > 4 && !strings.HasPrefix(line, ";") {
			data = append(data, strings.Join(f[4:], " "))
		}
	}
	if len(data) == 0 {
		return code
	}
	slices.Sort(data)
	return strings.Join(data, ", ")
}

// output returns what a program prints. If it fails, the error is appended.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s: %v", out, err)
	}
	return string(out)
}

// poll repeats ask until it returns want.
func poll(t *testing.T, what string, ask func() string, want string) {
	t.Helper()
	harness.Within(t, 30*time.Second, what, func() error {
		if got := ask(); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// certificate returns a self-signed certificate and its key.
func certificate(t *testing.T, addr string) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "n1"}, IPAddresses: []net.IP{net.ParseIP(addr)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})
}
