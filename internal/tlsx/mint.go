package tlsx

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// Pair is a certificate and its key, both in PEM form.
type Pair struct{ Cert, Key []byte }

// Authority is a CA certificate and key that can sign certificates.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

type AuthorityRequest struct {
	CommonName string // defaults to "Consul Agent CA" followed by the serial number
	Domain     string
	ClusterID  string // if set, adds the SPIFFE ID spiffe://ClusterID.Domain
	NotBefore  time.Time
	NotAfter   time.Time
	// Constrain adds name constraints that restrict the CA to localhost, Domain and Permitted.
	Constrain bool
	Permitted []string
}

// MintAuthority creates a self-signed authority.
func MintAuthority(r AuthorityRequest) (Pair, error) {
	serial, err := SerialNumber()
	if err != nil {
		return Pair{}, err
	}
	name := r.CommonName
	if name == "" {
		name = fmt.Sprintf("Consul Agent CA %d", serial)
	}
	t := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: name, Organization: []string{"Consul"}},
		NotBefore:             r.NotBefore,
		NotAfter:              r.NotAfter,
		BasicConstraintsValid: true,
		IsCA:                  true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
	}
	if r.ClusterID != "" {
		t.URIs = []*url.URL{{Scheme: "spiffe", Host: strings.ToLower(r.ClusterID + "." + r.Domain)}}
	}
	if r.Constrain {
		t.PermittedDNSDomainsCritical = true
		t.PermittedDNSDomains = append([]string{"localhost", r.Domain}, r.Permitted...)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	return sign(t, t, key, key)
}

// ReadAuthority reads an authority from PEM, which may come from another tool.
func ReadAuthority(p Pair) (*Authority, error) {
	cb, _ := pem.Decode(p.Cert)
	if cb == nil || cb.Type != "CERTIFICATE" {
		return nil, fault.Newf(fault.Invalid, "the CA file (-ca) holds no certificate in PEM form: \"consul tls ca create\" makes one")
	}
	cert, err := x509.ParseCertificate(cb.Bytes)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the certificate of the CA cannot be read: %w", err)
	}
	if !cert.IsCA {
		return nil, fault.Newf(fault.Invalid,
			"the certificate %q is not that of a certificate authority: give the CA's certificate as -ca", cert.Subject.CommonName)
	}
	key, err := ParseKey(p.Key)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the CA key file (-key): %w; use the one that \"consul tls ca create\" wrote", err)
	}
	if pub, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !pub.Equal(cert.PublicKey) {
		return nil, fault.Newf(fault.Invalid,
			"the key does not belong to the certificate of the CA, %q: give its key as -key", cert.Subject.CommonName)
	}
	return &Authority{cert: cert, key: key}, nil
}

// ParseKey returns the first private key in the PEM-encoded data.
func ParseKey(data []byte) (crypto.Signer, error) {
	data = bytes.TrimLeft(data, "\ufeff \t\r\n")
	for {
		var b *pem.Block
		if b, data = pem.Decode(data); b == nil {
			return nil, fault.Newf(fault.Invalid, "no private key in PEM form was found")
		}
		if !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			continue // such as EC PARAMETERS, which openssl writes before the key
		}
		if strings.Contains(b.Type+b.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fault.Newf(fault.Invalid, "the key has a passphrase: remove it with \"openssl pkey\"")
		}
		if k, err := x509.ParseECPrivateKey(b.Bytes); err == nil {
			return k, nil
		}
		if k, err := x509.ParsePKCS1PrivateKey(b.Bytes); err == nil {
			return k, nil
		}
		k, err := x509.ParsePKCS8PrivateKey(b.Bytes)
		if err != nil {
			return nil, fault.Newf(fault.Invalid, "the key of the CA cannot be read: %w", err)
		}
		signer, ok := k.(crypto.Signer)
		if !ok {
			return nil, fault.Newf(fault.Invalid, "the key of the CA cannot sign: use an ECDSA, RSA or Ed25519 key")
		}
		return signer, nil
	}
}

// Role is the first label of a certificate's name.
type Role string

const (
	// Server certificates belong to servers, which can read and change everything.
	Server Role = "server"
	// Client certificates belong to client agents.
	Client Role = "client"
	// CLI certificates belong to people and programs that only make requests.
	CLI Role = "cli"
)

// Request describes a certificate to create.
type Request struct {
	Role       Role
	Datacenter string
	Domain     string
	Node       string // adds the server's own name, NODE.server.DATACENTER.DOMAIN
	DNSNames   []string
	IPs        []net.IP
	NotBefore  time.Time
	NotAfter   time.Time
}

// Mint creates a certificate with a new key.
func (a *Authority) Mint(r Request) (Pair, error) {
	serial, err := SerialNumber()
	if err != nil {
		return Pair{}, err
	}
	name := strings.ToLower(fmt.Sprintf("%s.%s.%s", r.Role, r.Datacenter, r.Domain))
	t := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             r.NotBefore,
		NotAfter:              r.NotAfter,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		DNSNames:              []string{name},
	}
	if r.Role != CLI {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth) // client agents serve HTTPS
		t.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	if r.Node != "" {
		t.DNSNames = append(t.DNSNames, strings.ToLower(r.Node)+"."+name)
	}
	t.DNSNames = append(t.DNSNames, "localhost")
	for _, n := range r.DNSNames {
		if !slices.Contains(t.DNSNames, n) {
			t.DNSNames = append(t.DNSNames, n)
		}
	}
	t.IPAddresses = append(t.IPAddresses, r.IPs...)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	p, err := sign(t, a.cert, key, a.key)
	if err != nil {
		return Pair{}, err
	}
	return p, a.check(p, r.NotBefore)
}

// check verifies a newly minted certificate, so that a name constraint violation is reported now
// rather than later by every peer.
func (a *Authority) check(p Pair, notBefore time.Time) error {
	b, _ := pem.Decode(p.Cert)
	c, err := x509.ParseCertificate(b.Bytes)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AddCert(a.cert)
	at := notBefore
	if at.Before(a.cert.NotBefore) {
		at = a.cert.NotBefore
	}
	if _, err := c.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: at,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return fault.Newf(fault.Invalid,
			"this CA cannot sign a valid certificate for these names; check its name constraints and expiry: %w", err)
	}
	return nil
}

func sign(t, parent *x509.Certificate, key *ecdsa.PrivateKey, signer crypto.Signer) (Pair, error) {
	der, err := x509.CreateCertificate(rand.Reader, t, parent, key.Public(), signer)
	if err != nil {
		return Pair{}, fault.Newf(fault.Invalid, "could not create the certificate: %w", err)
	}
	k, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: k}),
	}, nil
}

// SerialNumber returns a random 127-bit serial number, so that even CAs with the same name never
// issue duplicates.
func SerialNumber() (*big.Int, error) {
	return rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // RFC 5280, 4.1.2.2: at most 20 octets
}
