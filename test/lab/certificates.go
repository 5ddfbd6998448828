package lab

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
)

// LongAuthority returns a CA that can sign certificates that have expired or are not
// valid yet.
func LongAuthority(t *testing.T) (*tlsx.Authority, []byte) {
	t.Helper()
	now := time.Now()
	p, err := tlsx.MintAuthority(tlsx.AuthorityRequest{
		Domain: "consul", NotBefore: now.Add(-24 * time.Hour), NotAfter: now.Add(24 * time.Hour),
	})
	if err != nil {
		t.Fatal(err)
	}
	ca, err := tlsx.ReadAuthority(p)
	if err != nil {
		t.Fatal(err)
	}
	return ca, p.Cert
}

// CertificateOf writes a certificate of the CA and its key into dir. The certificate is
// valid between the times from and to, relative to now. It has the names that "consul tls" sets, 127.0.0.1 and addrs.
func CertificateOf(
	t *testing.T, dir string, ca *tlsx.Authority, role tlsx.Role, dc string, from, to time.Duration, addrs ...string,
) tls.Certificate {
	t.Helper()
	now, ips := time.Now(), []net.IP{net.IPv4(127, 0, 0, 1)}
	for _, addr := range addrs {
		ips = append(ips, net.ParseIP(addr))
	}
	p, err := ca.Mint(tlsx.Request{
		Role: role, Datacenter: dc, Domain: "consul", IPs: ips, NotBefore: now.Add(from), NotAfter: now.Add(to),
	})
	if err != nil {
		t.Fatal(err)
	}
	harness.Write(t, filepath.Join(dir, "cert.pem"), string(p.Cert))
	harness.Write(t, filepath.Join(dir, "key.pem"), string(p.Key))
	c, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Gossip keys.
const (
	FirstKey  = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	SecondKey = "Kd0mU1yVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
)

// Secure returns the settings of an agent with a certificate of ca, and a gossip key.
func Secure(t *testing.T, ca *tlsx.Authority, caPEM []byte, role tlsx.Role, dc string) string {
	dir := t.TempDir()
	CertificateOf(t, dir, ca, role, dc, -time.Hour, 12*time.Hour)
	harness.Write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
	return fmt.Sprintf(`encrypt = %q
tls {
  defaults {
    ca_file         = "%[2]s/ca.pem"
    cert_file       = "%[2]s/cert.pem"
    key_file        = "%[2]s/key.pem"
    verify_incoming = true
    verify_outgoing = true
  }
  internal_rpc { verify_server_hostname = true }
}
`, FirstKey, dir)
}
