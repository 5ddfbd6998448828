package proxy

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"consul.internal/model/ca"
)

// maxVerified is the maximum number of certificates in a verifier's cache.
const maxVerified = 4096

// verifier verifies peer certificates. It caches the results, because checking the signatures
// costs as much as the rest of a resumed handshake.
type verifier struct {
	mu    sync.Mutex
	known map[[sha256.Size]byte]verified
}

// verified records that a certificate chains to roots, and the period for which that holds.
type verified struct {
	id       ca.ID
	roots    *x509.CertPool
	from, to time.Time
	// leaf pins the certificate in crypto/tls's cache, so that it is not parsed for every session.
	leaf *x509.Certificate
}

// verify checks a peer's chain against the local roots and trust domain and returns the peer's ID.
func (v *verifier) verify(own Identity, chain []*x509.Certificate) (ca.ID, error) {
	if len(chain) == 0 {
		return ca.ID{}, refuse(reasonCertificate, "the peer sent no certificate")
	}
	key, now := sha256.Sum256(chain[0].Raw), time.Now()
	v.mu.Lock()
	k := v.known[key]
	v.mu.Unlock()
	if k.roots == own.Roots && !now.Before(k.from) && now.Before(k.to) {
		return k.id, nil
	}
	k, err := verifyChain(own, chain, now)
	if err != nil {
		return ca.ID{}, refuse(reasonCertificate, "the peer's certificate is not valid: %w", err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.known == nil || len(v.known) >= maxVerified {
		v.known = map[[sha256.Size]byte]verified{}
	}
	v.known[key] = k
	return k.id, nil
}

func verifyChain(own Identity, chain []*x509.Certificate, now time.Time) (verified, error) {
	leaf := chain[0]
	id, err := ca.IDOf(leaf)
	switch {
	case err != nil:
		return verified{}, err
	case !strings.EqualFold(id.TrustDomain, own.TrustDomain):
		return verified{}, fmt.Errorf("its trust domain is %.100q, not %q: it belongs to another cluster", id.TrustDomain, own.TrustDomain)
	case id.Service == "" || leaf.IsCA:
		return verified{}, errors.New("it identifies an agent or a CA instead of a service")
	}
	opts := x509.VerifyOptions{
		Roots: own.Roots, Intermediates: x509.NewCertPool(), CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	paths, err := leaf.Verify(opts)
	if err != nil {
		return verified{}, err
	}
	k := verified{id, own.Roots, now, leaf.NotAfter, leaf}
	for _, c := range paths[0] {
		if c.NotAfter.Before(k.to) {
			k.to = c.NotAfter
		}
	}
	return k, nil
}
