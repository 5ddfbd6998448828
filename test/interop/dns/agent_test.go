package dns

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	mrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// binary is the path of the consul binary, which the Makefile builds.
var binary = os.Getenv("CONSUL_BINARY")

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if binary == "" {
		fmt.Fprintln(os.Stderr, "CONSUL_BINARY is not set; run make interop-dns")
		return 1
	}
	return m.Run()
}

// needs skips the test if a program is not installed.
func needs(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("NOT TESTED: %s is not installed (make interop-dns installs it on Debian, as root)", p)
		}
	}
}

// root skips the test unless it runs as root.
func root(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: needs root, for port 53 and a mount namespace")
	}
}

// loopback returns a random address in 127.0.0.0/8, so that parallel tests hardly ever
// collide.
func loopback() string {
	return fmt.Sprintf("127.%d.%d.%d", 64+mrand.IntN(64), 1+mrand.IntN(254), 1+mrand.IntN(254))
}

// place returns the address and port for a program to listen on. BIND accepts only
// addresses that are assigned to an interface.
func place(t *testing.T, program string) (addr, port string) {
	t.Helper()
	if program != "named" {
		return loopback(), "53"
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, err = net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return "127.0.0.1", port
}

// start runs a program until the test ends and returns the path of its log. If the test
// fails, it prints the log.
func start(t *testing.T, name string, args ...string) (log string) {
	t.Helper()
	log = filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()
		_ = out.Close()
		if t.Failed() {
			t.Logf("output of %s:\n%s", filepath.Base(name), tail(log))
		}
	})
	return log
}

func tail(file string) []byte {
	text, err := os.ReadFile(file)
	if err != nil {
		return []byte(err.Error())
	}
	return text[max(0, len(text)-8<<10):]
}

// agent is a consul server process.
type agent struct {
	t    *testing.T
	addr string
	log  string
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
	a := &agent{t: t, addr: addr}
	a.log = start(t, binary, "agent", "-server", "-bootstrap-expect=1", "-data-dir="+filepath.Join(dir, "data"),
		"-bind="+addr, "-client="+addr, "-log-level=debug", "-config-file="+filepath.Join(dir, "agent.hcl"))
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
	req, err := http.NewRequestWithContext(a.t.Context(), http.MethodPut, "http://"+a.addr+":8500"+path, strings.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		a.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		a.t.Fatalf("request for %s = %s %s, want 200", path, resp.Status, text)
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
	return dig(a.t, append([]string{"@" + a.addr}, args...)...)
}

// logged returns how often a text occurs in the agent's log.
func (a *agent) logged(text string) int {
	a.t.Helper()
	log, err := os.ReadFile(a.log)
	if err != nil {
		a.t.Fatal(err)
	}
	return bytes.Count(log, []byte(text))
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
	deadline := time.Now().Add(30 * time.Second) // enough for a busy machine
	got := ""
	for time.Now().Before(deadline) {
		if got = ask(); got == want {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatalf("%s: got %q, want %q", what, got, want)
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
