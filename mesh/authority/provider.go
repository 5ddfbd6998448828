package authority

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"consul.internal/internal/tlsx"
	"consul.internal/mesh/authority/vault"
	"consul.internal/model/ca"
)

// provider manages the CA's private keys and signs with them. Names and lifetimes come from the
// template, never from the CSR. Certificates are returned in PEM form.
type provider interface {
	// Root returns the configured root, or creates one.
	Root(ctx context.Context, template *x509.Certificate) (ca.Signer, error)
	// NewIntermediate generates a key and calls sign to obtain a certificate for it.
	NewIntermediate(ctx context.Context, template *x509.Certificate, sign func(csr string) (string, error)) (ca.Signer, error)
	SignIntermediate(ctx context.Context, root ca.Signer, csr *x509.CertificateRequest, template *x509.Certificate) (string, error)
	SignLeaf(ctx context.Context, by ca.Signer, csr *x509.CertificateRequest, template *x509.Certificate) (string, error)
	// CrossSign cross-signs another root for at least the template's lifetime.
	CrossSign(ctx context.Context, root ca.Signer, other, template *x509.Certificate) (string, error)
	// KeepAccess renews the provider's credentials and returns the delay until the next renewal,
	// or 0 if none is needed.
	KeepAccess(ctx context.Context) (time.Duration, error)
}

func (a *Authority) open(c ca.Config) (provider, ca.Settings, error) {
	s, err := c.Settings()
	if c.Provider == ca.Vault {
		return vault.New(s, a.warn), s, err
	}
	return builtin{s}, s, err
}

// backdate lets peers whose clocks are slightly behind accept a new certificate.
const backdate = time.Minute

// newTemplate returns a certificate template that is valid immediately and lasts for ttl. If
// issuer is not nil, the expiry is capped at the issuer's.
func newTemplate(ttl time.Duration, issuer *x509.Certificate) *x509.Certificate {
	t := &x509.Certificate{BasicConstraintsValid: true, NotBefore: time.Now().Add(-backdate)}
	if t.NotAfter = t.NotBefore.Add(ttl); issuer != nil && t.NotAfter.After(issuer.NotAfter) {
		t.NotAfter = issuer.NotAfter
	}
	return t
}

// caTemplate returns the template of a root or an intermediate; role is "pri" or "sec".
func caTemplate(s *ca.State, role string, ttl time.Duration, issuer *x509.Certificate) *x509.Certificate {
	t := newTemplate(ttl, issuer)
	t.Subject = pkix.Name{CommonName: fmt.Sprintf("%s-%.8s.%s.ca.%.8s.consul",
		role, strings.ToLower(rand.Text()), s.Config.Provider, s.Roots.TrustDomain)}
	t.URIs = []*url.URL{{Scheme: "spiffe", Host: s.Roots.TrustDomain}}
	t.IsCA, t.KeyUsage = true, x509.KeyUsageDigitalSignature|x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	return t
}

// builtin implements the "consul" provider, which keeps its keys in the replicated state.
type builtin struct{ ca.Settings }

func (b builtin) Root(_ context.Context, template *x509.Certificate) (root ca.Signer, err error) {
	root = ca.Signer{Cert: b.RootCert, Key: b.PrivateKey}
	if root.Key == "" && root.Cert != "" {
		return root, errors.New("RootCert needs its key in PrivateKey")
	}
	if root.Key == "" {
		if _, root.Key, err = ca.NewKey(b.PrivateKeyType, b.PrivateKeyBits); err != nil {
			return root, err
		}
	}
	key, err := tlsx.ParseKey([]byte(root.Key))
	if err != nil {
		return root, fmt.Errorf("PrivateKey: %w", err)
	}
	if root.Cert == "" {
		root.Cert, err = create(template, template, key.Public(), key)
		return root, err
	}
	cert, err := ca.ParseCert(root.Cert)
	if err != nil {
		return root, fmt.Errorf("RootCert: %w", err)
	}
	if !ca.SameKey(key.Public(), cert.PublicKey) {
		return root, fmt.Errorf("PrivateKey is not the key of %q, the first certificate in RootCert", cert.Subject)
	}
	return root, nil
}

func (b builtin) NewIntermediate(_ context.Context, template *x509.Certificate, sign func(string) (string, error)) (ca.Signer, error) {
	csr, key, err := ca.NewCSR(&x509.CertificateRequest{Subject: template.Subject}, b.PrivateKeyType, b.PrivateKeyBits)
	if err != nil {
		return ca.Signer{}, err
	}
	cert, err := sign(csr)
	return ca.Signer{Cert: cert, Key: key}, err
}

func (builtin) SignIntermediate(_ context.Context, root ca.Signer,
	csr *x509.CertificateRequest, template *x509.Certificate) (string, error) {
	return signWith(root, template, csr.PublicKey)
}

func (builtin) SignLeaf(_ context.Context, by ca.Signer, csr *x509.CertificateRequest, template *x509.Certificate) (string, error) {
	return signWith(by, template, csr.PublicKey)
}

func (builtin) CrossSign(_ context.Context, root ca.Signer, other, template *x509.Certificate) (string, error) {
	cross := *other
	cross.NotBefore, cross.NotAfter = template.NotBefore, template.NotAfter
	return signWith(root, &cross, other.PublicKey)
}

func (builtin) KeepAccess(context.Context) (time.Duration, error) { return 0, nil }

func signWith(by ca.Signer, template *x509.Certificate, public crypto.PublicKey) (string, error) {
	issuer, err := ca.ParseCert(by.Cert)
	if err != nil {
		return "", err
	}
	key, err := tlsx.ParseKey([]byte(by.Key))
	if err != nil {
		return "", fmt.Errorf("this datacenter does not have the key of %q: %w", issuer.Subject, err)
	}
	return create(template, issuer, public, key)
}

// create completes a template and signs it.
func create(t, issuer *x509.Certificate, public crypto.PublicKey, key crypto.Signer) (string, error) {
	kind, _, err := ca.KeyKind(key.Public())
	if err != nil {
		return "", err
	}
	t.SignatureAlgorithm = map[string]x509.SignatureAlgorithm{"ec": x509.ECDSAWithSHA256, "rsa": x509.SHA256WithRSA}[kind]
	if t.SerialNumber, err = tlsx.SerialNumber(); err != nil {
		return "", err
	}
	if t.SubjectKeyId == nil {
		der, err := x509.MarshalPKIXPublicKey(public)
		if err != nil {
			return "", err
		}
		sum := sha256.Sum256(der)
		t.SubjectKeyId = sum[:]
	}
	t.AuthorityKeyId = issuer.SubjectKeyId
	der, err := x509.CreateCertificate(rand.Reader, t, issuer, public, key)
	return ca.Encode(&x509.Certificate{Raw: der}), err
}
