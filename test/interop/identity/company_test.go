package identity

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

// shell runs commands in a directory.
type shell struct {
	t   *testing.T
	dir string
}

func (s shell) try(commands string) error {
	cmd := exec.Command("sh", "-ec", "systemctl() { :; }\n"+commands) // the manual's scripts reload HAProxy
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", commands, err, out)
	}
	return nil
}

func (s shell) read(name string) string {
	data, err := os.ReadFile(filepath.Join(s.dir, name))
	must(s.t, err)
	return string(data)
}

const authority = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n"

// issue creates NAME.key and NAME.crt, which is self-signed if issuer is empty.
func (s shell) issue(name, issuer, extensions string) {
	by := "-key " + name + ".key"
	if issuer != "" {
		by = fmt.Sprintf("-CA %s.crt -CAkey %[1]s.key", issuer)
	}
	must(s.t, s.try(fmt.Sprintf("openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=%s -keyout %[1]s.key | "+
		"openssl x509 -req -days 3650 %s -extfile %s -out %[1]s.crt", name, by, file(s.t, extensions))))
}

func (s shell) useRoot(c *api.Client, name, issuers string) error {
	config := map[string]any{"RootCert": s.read(name+".crt") + issuers, "PrivateKey": s.read(name + ".key")}
	_, err := c.Connect().CASetConfig(&api.CAConfig{Provider: "consul", Config: config}, nil)
	return err
}

// recipe returns the block of docs/guides/mesh.md that contains a text.
func recipe(t *testing.T, part string) string {
	page, err := os.ReadFile("../../../docs/guides/mesh.md")
	must(t, err)
	for _, block := range regexp.MustCompile("(?s)```[^\n]*\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], part) {
			return block[1]
		}
	}
	t.Fatalf("the page has no block with %q", part)
	return ""
}

// TestCompany follows the manual with a root that is an intermediate of a company.
func TestCompany(t *testing.T) {
	c, s := datacenter(t, 1), shell{t, t.TempDir()}
	s.issue("company", "", authority)
	s.issue("mesh", "company", authority)
	s.issue("laptop", "company", "extendedKeyUsage=clientAuth\n")
	before := fetch(t, c, "web", peer{})
	must(t, s.useRoot(c, "mesh", s.read("company.crt")))
	web := fetch(t, c, "web", before)
	if openssl(t, peer{LeafCert: &api.LeafCert{CertPEM: s.read("laptop.crt")}}, web, "sslclient") != nil {
		t.Fatal("the whole RootCert refuses the company's certificate, so this test shows nothing")
	}

	must(t, s.try(recipe(t, ">roots.pem")))
	// Without its cross-signed certificate, the leaf has no path to the earlier root.
	must(t, s.try("openssl x509 -in web.pem -out alone.crt; openssl verify -x509_strict -partial_chain -CAfile roots.pem alone.crt"))
	if s.try("openssl verify -partial_chain -CAfile roots.pem laptop.crt") == nil {
		t.Error("roots.pem accepts another certificate of the company")
	}

	must(t, s.try("set -- trusted.pem; curl -sf localhost:8500/v1/agent/connect/ca/roots | {\n"+recipe(t, "# /usr/local/bin/save-roots")+"}"))
	start(t, "haproxy", "-db", "-f", file(t, fmt.Sprintf(`global
  maxconn 10
frontend web
  mode http
  timeout client 10s
  bind 127.0.0.1:8443 ssl crt %s/web.pem ca-file %[1]s/trusted.pem verify required
  http-request return content-type text/plain string hello
`, s.dir)))
	connect := func(cert, key string) error {
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		must(t, err)
		offer := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		return get("https://127.0.0.1:8443", &tls.Config{GetClientCertificate: offer, InsecureSkipVerify: true}, "hello")
	}
	harness.Within(t, time.Minute, "HAProxy", func() error { return connect(s.read("alone.crt"), s.read("web.pem")) })
	must(t, connect(web.CertPEM, web.PrivateKeyPEM))
	must(t, connect(before.CertPEM, before.PrivateKeyPEM))
	if connect(s.read("laptop.crt")+s.read("company.crt"), s.read("laptop.key")) == nil {
		t.Error("HAProxy accepts another certificate of the company")
	}
}

// TestStrict checks that the servers refuse exactly those roots whose leaves OpenSSL's strict verification refuses.
func TestStrict(t *testing.T) {
	c, s := datacenter(t, 1), shell{t, t.TempDir()}
	s.issue("company", "", authority)
	web := fetch(t, c, "web", peer{})
	for _, root := range []struct {
		name, issuer, extensions string
		good                     bool
	}{
		{"complete", "", authority, true},
		{"intermediate", "company", authority, true},
		{"no-usage", "", "basicConstraints=critical,CA:TRUE\n", false},
		{"no-key-id", "", authority + "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n", false},
		{"no-issuer-id", "company", authority + "authorityKeyIdentifier=none\n", false},
		{"not-critical", "", "basicConstraints=CA:TRUE\nkeyUsage=critical,keyCertSign\n", false},
	} {
		s.issue(root.name, root.issuer, root.extensions)
		s.issue("leaf", root.name, "keyUsage=digitalSignature\nauthorityKeyIdentifier=keyid,issuer\n")
		strict := s.try(fmt.Sprintf("cat company.crt %s.crt >all.crt; openssl verify -x509_strict -CAfile all.crt leaf.crt", root.name))
		err := s.useRoot(c, root.name, map[string]string{"company": s.read("company.crt")}[root.issuer])
		if (strict == nil) != root.good || (err == nil) != root.good {
			t.Errorf("root %s: OpenSSL says %v, the server %v", root.name, strict, err)
		}
		if err == nil {
			web = fetch(t, c, "web", web)
			must(t, openssl(t, web, web.retired(), "sslserver"))
		}
	}
}
