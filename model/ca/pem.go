package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"
)

// maxCSR is the maximum size of a signing request in bytes, enough for hundreds of names.
const maxCSR = 16 << 10

func curves() map[int]elliptic.Curve {
	return map[int]elliptic.Curve{224: elliptic.P224(), 256: elliptic.P256(), 384: elliptic.P384(), 521: elliptic.P521()}
}

func checkKeyKind(kind string, bits int) error {
	switch {
	case kind != "ec" && kind != "rsa":
		return errors.New("private key type must be either 'ec' or 'rsa'")
	case kind == "ec" && curves()[bits] == nil:
		return errors.New("EC key length must be one of (224, 256, 384, 521) bits")
	case kind == "rsa" && bits != 2048 && bits != 4096:
		return errors.New("RSA key length must be 2048 or 4096 bits")
	}
	return nil
}

// KeyKind returns a public key's type and size, or an error if the mesh does not support the key.
func KeyKind(public crypto.PublicKey) (kind string, bits int, err error) {
	switch k := public.(type) {
	case *ecdsa.PublicKey:
		return "ec", k.Params().BitSize, nil
	case *rsa.PublicKey:
		if bits = k.N.BitLen(); bits >= 2048 && bits <= 8192 {
			return "rsa", bits, nil
		}
	}
	return "", 0, errors.New("the key must be an EC key, or an RSA key of 2048 to 8192 bits")
}

// NewKey generates a private key and returns it along with its PEM encoding.
func NewKey(kind string, bits int) (crypto.Signer, string, error) {
	if err := checkKeyKind(kind, bits); err != nil {
		return nil, "", err
	}
	if kind == "rsa" {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			return nil, "", err
		}
		return key, encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)), nil
	}
	key, err := ecdsa.GenerateKey(curves()[bits], rand.Reader)
	if err != nil {
		return nil, "", err
	}
	der, err := x509.MarshalECPrivateKey(key)
	return key, encode("EC PRIVATE KEY", der), err
}

// SameKey reports whether two public keys are equal.
func SameKey(a, b crypto.PublicKey) bool {
	k, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.Equal(b)
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// Encode returns certificates in PEM form.
func Encode(certs ...*x509.Certificate) string {
	var b strings.Builder
	for _, c := range certs {
		b.WriteString(encode("CERTIFICATE", c.Raw))
	}
	return b.String()
}

// ParseChain parses all certificates in PEM-encoded text. It is an error if there are none.
func ParseChain(text string) ([]*x509.Certificate, error) {
	var chain []*x509.Certificate
	for block, rest := pem.Decode([]byte(strings.TrimLeft(text, "\ufeff \t\r\n"))); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		chain = append(chain, c)
	}
	if len(chain) == 0 {
		return nil, errors.New("no PEM-encoded data found: a certificate begins with -----BEGIN CERTIFICATE-----")
	}
	return chain, nil
}

// ParseCert returns the first certificate in PEM-encoded text.
func ParseCert(text string) (*x509.Certificate, error) {
	chain, err := ParseChain(text)
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

// Verify checks that chain[0] chains to one of the roots at the given time.
func Verify(chain []*x509.Certificate, roots *x509.CertPool, at time.Time) error {
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: Pool(chain[1:]...), CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err
}

func Pool(certs ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// NewCSR creates a key and a signing request for it, both in PEM form.
func NewCSR(names *x509.CertificateRequest, kind string, bits int) (csr, key string, err error) {
	signer, key, err := NewKey(kind, bits)
	if err != nil {
		return "", "", err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, names, signer)
	return encode("CERTIFICATE REQUEST", der), key, err
}

// EncodeCSR returns a signing request in PEM form.
func EncodeCSR(csr *x509.CertificateRequest) string { return encode("CERTIFICATE REQUEST", csr.Raw) }

// ParseCSR parses a PEM-encoded signing request and verifies its signature.
func ParseCSR(text string) (*x509.CertificateRequest, error) {
	if len(text) > maxCSR {
		return nil, fmt.Errorf("the signing request has %d bytes, at most %d are accepted: ask for fewer names", len(text), maxCSR)
	}
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("the signing request is not in PEM form: it must begin with -----BEGIN CERTIFICATE REQUEST-----")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err == nil {
		_, _, err = KeyKind(csr.PublicKey)
	}
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("the signing request is invalid: %w", err)
	}
	return csr, nil
}

// Proof shows that the sender of a signing request holds the private key of an earlier certificate.
type Proof struct {
	Chain     string // the earlier certificate and its chain, in PEM form
	Signature []byte // signature over the signing request
}

// proofDigest hashes csr with a domain-separation prefix, so that a signature made for another
// protocol cannot serve as a proof.
func proofDigest(csr string) []byte {
	sum := sha256.Sum256([]byte("consul leaf renewal\x00" + csr))
	return sum[:]
}

// Prove creates a Proof by signing csr with the private key of an existing leaf certificate.
func Prove(csr, chain string, key crypto.Signer) (*Proof, error) {
	signature, err := key.Sign(rand.Reader, proofDigest(csr), crypto.SHA256)
	return &Proof{chain, signature}, err
}

// Check verifies that p is a signature over csr by the holder of a valid certificate for id.
func (p *Proof) Check(csr string, id ID, roots *x509.CertPool, now time.Time) error {
	if p == nil {
		return errors.New("the renewal request has no earlier certificate as proof")
	}
	chain, err := ParseChain(p.Chain)
	if err != nil {
		return err
	}
	if has, _ := IDOf(chain[0]); has != id {
		return fmt.Errorf("the earlier certificate in the renewal request of %s is for another service or agent", id.URI())
	}
	if key, ok := chain[0].PublicKey.(*ecdsa.PublicKey); !ok || !ecdsa.VerifyASN1(key, proofDigest(csr), p.Signature) {
		return fmt.Errorf("the renewal request is not signed with the key of the earlier certificate of %s", id.URI())
	}
	return Verify(chain, roots, now)
}

// Hex returns bytes as pairs of hexadecimal digits, separated by colons.
func Hex(b []byte) string { return strings.ReplaceAll(fmt.Sprintf("% x", b), " ", ":") }

// HalfLife returns the midpoint of a certificate's validity period.
func HalfLife(c *x509.Certificate) time.Time { return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 2) }
