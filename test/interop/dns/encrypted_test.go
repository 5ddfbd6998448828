package dns

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
)

// TestEncryptedRecursor checks that the agent resolves through unbound over TLS and over HTTPS, and only with the right name.
func TestEncryptedRecursor(t *testing.T) {
	root(t)
	harness.Need(t, "dig", "unbound")
	dir, own := t.TempDir(), harness.Loopback(t)
	cert, key := certificate(t, own)
	write(t, filepath.Join(dir, "cert.pem"), cert)
	write(t, filepath.Join(dir, "key.pem"), key)
	write(t, filepath.Join(dir, "unbound.conf"), fmt.Appendf(nil, `
server:
  interface: %[1]s@53
  interface: %[1]s@853
  interface: %[1]s@443
  tls-service-pem: "%[2]s/cert.pem"
  tls-service-key: "%[2]s/key.pem"
  tcp-idle-timeout: 200
  access-control: 127.0.0.0/8 allow
  module-config: "iterator"
  local-zone: "." static
  local-zone: "outside.test." redirect
  local-data: "outside.test. A 192.0.2.7"
  chroot: ""
  username: ""
  directory: %[2]q
  use-syslog: no
remote-control:
  control-enable: no
`, own, dir))
	harness.Serve(t, exec.Command("unbound", "-d", "-p", "-c", filepath.Join(dir, "unbound.conf")))
	poll(t, "unbound", func() string { return dig(t, "@"+own, "outside.test") }, "192.0.2.7")
	for _, scheme := range []string{"tls", "https"} {
		t.Run(scheme, func(t *testing.T) {
			// The first address has the wrong name, and the second one is verified by its IP address.
			a := newAgent(t, harness.Loopback(t), fmt.Sprintf(`recursors = ["%[1]s://%[2]s#other.example", "%[1]s://%[2]s"]
				dns_config { recursor_ca_file = "%[3]s/cert.pem" }`, scheme, own, dir))
			for i := range 20 {
				if got := a.dig(fmt.Sprintf("n%d.outside.test", i), "A"); got != "192.0.2.7" {
					t.Fatalf("got %s", got)
				}
			}
			if n := a.logged("#other.example error="); n != 1 {
				t.Errorf("%d lines name the server with the wrong certificate", n)
			}
		})
	}
}
