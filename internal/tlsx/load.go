package tlsx

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
)

// kind describes protocol-specific TLS behaviour.
type kind struct {
	block string // name of the configuration block, such as "tls.https"
	// anyName skips hostname verification. Between agents only the CA matters, unless
	// verify_server_hostname is on.
	anyName bool
	// asks makes the listener request an optional client certificate, which raft connections need. It is false for HTTPS, where the
	// request would make browsers prompt the user.
	asks bool
}

// wrap attributes err to the protocol's configuration block.
func (k kind) wrap(err error) error { return fault.InKey(k.block, "%s: %w", k.block, err) }

// parsedSettings holds one protocol's parsed and validated settings. It is immutable.
type parsedSettings struct {
	part         Part
	min          uint16
	suites       []uint16
	curves       []tls.CurveID    // empty selects Go's defaults
	roots        *x509.CertPool   // nil if no CA is configured
	cert         *tls.Certificate // nil without a certificate
	warnings     []string
	certWarnings []string // the warnings that are about the certificate in cert_file, or its CA
	identity     Identity // zero without identity_dir

	authorityEnd time.Time // zero if no CA is configured
}

func load(k kind, cfg Config, part Part, now time.Time) (*parsedSettings, error) {
	l := &parsedSettings{part: part}
	l.part.VerifyOutgoing = part.VerifyOutgoing || part.VerifyServerHostname
	var weak []string
	var err error
	if l.min, err = version(part.MinVersion); err != nil {
		return nil, k.wrap(err)
	}
	if l.suites, weak, err = suites(part.CipherSuites); err != nil {
		return nil, k.wrap(err)
	}
	if l.curves, err = ParseCurves(part.Curves); err != nil {
		return nil, k.wrap(err)
	}
	cas, err := authorities(part)
	if err != nil {
		return nil, k.wrap(err)
	}
	l.roots = poolOf(cas)
	if l.cert, err = certificate(part); err != nil {
		return nil, k.wrap(err)
	}
	if err := l.switches(); err != nil {
		return nil, k.wrap(err)
	}
	l.authorityEnd = l.authorityExpiry(cas, now)
	l.warn(k, cfg, weak, now)
	return l, nil
}

// switches rejects verify_* settings that lack the CA or certificate they need.
func (l *parsedSettings) switches() error {
	switch {
	case l.part.VerifyIncoming && l.roots == nil:
		return fault.InKey("verify_incoming", "verify_incoming needs authorities to verify with; set ca_file or ca_path")
	case l.part.VerifyIncoming && l.cert == nil && !l.part.UseAutoCert:
		return fault.InKey("verify_incoming", "verify_incoming needs a certificate of this agent's own; set cert_file and key_file")
	case l.part.VerifyOutgoing && l.roots == nil:
		name := "verify_outgoing"
		if l.part.VerifyServerHostname {
			name = "verify_server_hostname"
		}
		return fault.InKey(name, "%s needs authorities to verify with; set ca_file or ca_path", name)
	}
	return nil
}

// ParseAuthorities parses PEM-encoded CA certificates. For empty text it returns nil, which
// crypto/tls takes to mean the system roots.
func ParseAuthorities(text string) (*x509.CertPool, error) {
	if text == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, errors.New(
			"could not parse CA PEM value successfully: the auth method's CA certificate must begin with -----BEGIN CERTIFICATE-----")
	}
	return pool, nil
}

// authorities loads the CA certificates from ca_file and ca_path. Expired ones only get a warning, because an agent must
// start to answer DNS (G2).
func authorities(part Part) ([]*x509.Certificate, error) {
	var files []string
	if part.CAFile != "" {
		files = append(files, part.CAFile)
	}
	if part.CAPath != "" {
		entries, err := os.ReadDir(part.CAPath)
		if err != nil {
			return nil, fault.InKey("ca_path", "ca_path: %w", err)
		}
		for _, e := range entries {
			if path := filepath.Join(part.CAPath, e.Name()); isFile(path) {
				files = append(files, path)
			}
		}
	}
	if part.CAFile == "" && part.CAPath == "" {
		return nil, nil
	}
	var all []*x509.Certificate
	for _, file := range files {
		certs, err := readCertificates(file)
		if err != nil {
			return nil, err
		}
		if len(certs) == 0 && file == part.CAFile {
			return nil, fault.InKey("ca_file",
				"ca_file %s holds no certificate in PEM form: give the file of the CA's certificate", file)
		}
		all = append(all, certs...)
	}
	if len(all) == 0 {
		return nil, fault.InKey("ca_path", "ca_path %s holds no certificate in PEM form: put the CA's certificate there", part.CAPath)
	}
	return all, nil
}

// expiredAuthority returns an error if there are CAs, and all of them have expired.
func (l *parsedSettings) expiredAuthority(now time.Time) error {
	if l.authorityEnd.IsZero() || !now.After(l.authorityEnd) {
		return nil
	}
	return fault.Newf(fault.Invalid, "the certificate authority in %s expired on %s, so no certificate is accepted; "+
		"make a new one, and certificates signed by it", cmp.Or(l.part.CAFile, l.part.CAPath), day(l.authorityEnd))
}

// poolOf returns a pool of the certificates, or nil if there are none.
func poolOf(certs []*x509.Certificate) *x509.CertPool {
	if len(certs) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

func isFile(path string) bool {
	info, err := os.Stat(path) // follow symlinks, which are common in CA directories
	return err == nil && info.Mode().IsRegular()
}

func readCertificates(file string) ([]*x509.Certificate, error) {
	data, err := hclconf.ReadAgentPEM(file)
	if err != nil {
		return nil, fault.InKey("ca_file", "ca_file: %w", err)
	}
	var certs []*x509.Certificate
	for {
		var block *pem.Block
		if block, data = pem.Decode(data); block == nil {
			return certs, nil
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fault.Newf(fault.Invalid, "a certificate in %s cannot be read: %w", file, err)
		}
		certs = append(certs, c)
	}
}

func certificate(part Part) (*tls.Certificate, error) {
	switch {
	case part.CertFile == "" && part.KeyFile == "":
		return nil, nil
	case part.KeyFile == "":
		return nil, fault.InKey("cert_file", "cert_file %s has no key; set key_file", part.CertFile)
	case part.CertFile == "":
		return nil, fault.InKey("key_file", "key_file %s has no certificate; set cert_file", part.KeyFile)
	}
	certPEM, err := hclconf.ReadAgentPEM(part.CertFile)
	if err != nil {
		return nil, fault.InKey("cert_file", "cert_file: %w", err)
	}
	keyPEM, err := hclconf.ReadAgentPEM(part.KeyFile)
	if err != nil {
		return nil, fault.InKey("key_file", "key_file: %w", err)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fault.InKey("cert_file", "could not load cert_file %s with key_file %s: %w", part.CertFile, part.KeyFile, err)
	}
	return &pair, nil
}

// warn records warnings for settings that work but are probably unintended.
func (l *parsedSettings) warn(k kind, cfg Config, weak []string, now time.Time) {
	say := func(format string, args ...any) {
		l.warnings = append(l.warnings, k.block+": "+fmt.Sprintf(format, args...))
	}
	sayOfCert := func(format string, args ...any) {
		say(format, args...)
		l.certWarnings = append(l.certWarnings, l.warnings[len(l.warnings)-1])
	}
	expired := l.expiredAuthority(now)
	if expired != nil {
		sayOfCert("%v", expired)
	}
	if len(weak) > 0 {
		say("tls_cipher_suites has suites that are no longer safe; remove %s", strings.Join(weak, ", "))
	}
	if l.min < tls.VersionTLS12 {
		say("tls_min_version %s permits versions of TLS that are no longer safe; use TLSv1_2", l.part.MinVersion)
	}
	if l.cert != nil {
		leaf := l.cert.Leaf
		switch err := l.verify(l.cert.Certificate, "", x509.ExtKeyUsageAny, now); {
		case now.After(leaf.NotAfter):
			sayOfCert("cert_file %s expired on %s, so other agents refuse it; create a new one", l.part.CertFile, day(leaf.NotAfter))
		case now.Before(leaf.NotBefore):
			sayOfCert("cert_file %s is not valid before %s; check this machine's clock", l.part.CertFile, day(leaf.NotBefore))
		case l.roots != nil && err != nil && expired == nil:
			sayOfCert("cert_file %s is not signed by an authority in ca_file or ca_path, so agents that trust only these refuse it: %v",
				l.part.CertFile, err)
		}
		if info, err := os.Stat(l.part.KeyFile); err == nil && info.Mode().Perm()&0o007 != 0 {
			say("key_file %s can be read or changed by everyone on this machine; chmod 600 it", l.part.KeyFile)
		}
	}
	if !k.anyName {
		return
	}
	if name := cfg.serverName(cfg.Datacenter); cfg.Server && l.cert != nil && l.cert.Leaf.VerifyHostname(name) != nil {
		sayOfCert("cert_file %s is not valid for the name %s, so servers that use TLS will not let this one join raft; "+
			"create it with that name", l.part.CertFile, name)
	}
	if l.cert != nil && !l.part.VerifyIncoming {
		say("verify_incoming is off: without a gossip key, anyone who can connect to the port can send requests")
	}
	if l.part.VerifyOutgoing && !l.part.VerifyServerHostname {
		say("verify_server_hostname is off: any certificate of the authority is accepted as that of a server")
	}
}

// verify checks a peer's certificate chain against the configured CAs. An empty name skips
// hostname verification.
func (l *parsedSettings) verify(chain [][]byte, name string, usage x509.ExtKeyUsage, now time.Time) error {
	chains, err := l.chains(chain, name, usage, now)
	return cmp.Or(err, l.permitChains(chains, false))
}

// chains is like verify, and also returns the paths from the certificate to the CAs.
func (l *parsedSettings) chains(chain [][]byte, name string, usage x509.ExtKeyUsage, now time.Time) ([][]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, fault.Newf(fault.Denied,
			"the peer sent no TLS certificate, which this connection requires: give it a certificate signed by the cluster's CA")
	}
	if l.roots == nil {
		return nil, fault.Newf(fault.Denied, "there are no authorities to verify the peer's certificate with; set ca_file or ca_path")
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return nil, fault.With(fault.Denied, err)
	}
	between := x509.NewCertPool()
	for _, raw := range chain[1:] {
		if c, err := x509.ParseCertificate(raw); err == nil {
			between.AddCert(c)
		}
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: l.roots, Intermediates: between, DNSName: name, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
	})
	return chains, fault.With(fault.Denied, err)
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
