package ca

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// State is the replicated state of a datacenter's CA. It is always replaced as a whole. When it
// is stored, zero indexes are set to the index of the raft log entry.
type State struct {
	Config Config
	Roots  Roots
	// RootKey is the active root's private key. It is set only in the primary datacenter, and only
	// with the "consul" provider.
	RootKey string
	// Intermediate signs the leaves. If it is empty, the active root does.
	Intermediate Signer
	// Secondaries maps each secondary datacenter to the ID of the root that signed its
	// intermediate. It is set only in the primary datacenter.
	Secondaries map[string]string
	Index       uint64
}

// Signer is a CA certificate together with its private key or a reference to that key.
type Signer struct {
	Cert string // PEM
	Key  string // "consul" provider: PEM private key; "vault" provider: issuer ID, if any
}

// Roots are the certificates that a datacenter trusts. They contain no secret.
type Roots struct {
	ActiveRootID string
	TrustDomain  string
	Roots        []Root // oldest first
	Index        uint64 `json:"-" cbor:"Index"`
}

// Root is a trusted certificate.
type Root struct {
	ID, Name            string
	SerialNumber        uint64 // the lowest 63 bits
	SigningKeyID        string // key ID of the certificate that signs leaves
	ExternalTrustDomain string
	NotBefore, NotAfter time.Time
	RootCert            string   // followed by its issuers, if it is not self-signed
	IntermediateCerts   []string // appended to each leaf: the datacenter's intermediate, then CrossSigned
	Active              bool
	PrivateKeyType      string
	PrivateKeyBits      int
	CreateIndex         uint64
	ModifyIndex         uint64

	// CrossSigned holds the certificates that chain this root to earlier roots, newest first.
	CrossSigned []string `json:"-" cbor:"CrossSigned"`
	// LeafTTL is the longest leaf lifetime that any datacenter has used under this root.
	LeafTTL time.Duration `json:"-" cbor:"LeafTTL"`
	// RetireAt is when the root will be removed. It is zero while any datacenter may still use it.
	RetireAt time.Time `json:"-" cbor:"RetireAt"`
}

// NewRoot builds a Root from a PEM-encoded chain. It returns an error if the first certificate
// cannot act as a CA at the given time.
func NewRoot(text, provider, trustDomain string, now time.Time) (Root, error) {
	chain, err := ParseChain(text)
	if err != nil {
		return Root{}, err
	}
	c := chain[0]
	switch {
	case !c.IsCA:
		return Root{}, fmt.Errorf("the certificate %q lacks the CA flag: create it with basicConstraints CA:TRUE", c.Subject)
	case c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return Root{}, fmt.Errorf("the certificate %q may not sign certificates: create it with keyUsage keyCertSign", c.Subject)
	case now.Before(c.NotBefore), now.After(c.NotAfter):
		return Root{}, fmt.Errorf(
			"the certificate %q is valid from %s to %s, and this server's clock shows %s: "+
				"correct the clock, or use a valid certificate", c.Subject, Stamp(c.NotBefore), Stamp(c.NotAfter), Stamp(now))
	}
	sum := sha256.Sum256(c.Raw)
	r := Root{
		ID: Hex(sum[:20]), Name: map[string]string{Consul: "Consul", Vault: "Vault"}[provider] + " CA Primary Cert",
		SerialNumber: c.SerialNumber.Uint64() &^ (1 << 63), SigningKeyID: Hex(c.SubjectKeyId),
		ExternalTrustDomain: strings.TrimSuffix(trustDomain, TrustSuffix),
		NotBefore:           c.NotBefore, NotAfter: c.NotAfter, RootCert: Encode(chain...),
	}
	r.PrivateKeyType, r.PrivateKeyBits, err = KeyKind(c.PublicKey)
	return r, err
}

// Stamp formats t as RFC 3339 in UTC, for use in messages.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Position returns the index in r.Roots of the root with the given ID, or -1.
func (r *Roots) Position(id string) int {
	return slices.IndexFunc(r.Roots, func(root Root) bool { return root.ID == id })
}

// Active returns the root that this datacenter's new leaves chain to, or nil if there is none yet.
func (r *Roots) Active() *Root {
	if i := r.Position(r.ActiveRootID); i >= 0 {
		return &r.Roots[i]
	}
	return nil
}

// CertPool returns the root certificates as a pool for verification, excluding their issuers.
func (r *Roots) CertPool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, root := range r.Roots {
		if c, err := ParseCert(root.RootCert); err == nil {
			pool.AddCert(c)
		}
	}
	return pool
}

// PEM returns all roots and their intermediates as one PEM bundle.
func (r *Roots) PEM() string {
	var b strings.Builder
	for _, root := range r.Roots {
		b.WriteString(root.RootCert + strings.Join(root.IntermediateCerts, ""))
	}
	return b.String()
}

// Same reports whether r and o have the same trust domain, active root and certificates.
func (r *Roots) Same(o *Roots) bool {
	return r.TrustDomain == o.TrustDomain && r.ActiveRootID == o.ActiveRootID && slices.EqualFunc(r.Roots, o.Roots, func(a, b Root) bool {
		return a.RootCert == b.RootCert && slices.Equal(a.IntermediateCerts, b.IntermediateCerts)
	})
}

// Clone returns a copy of s whose Roots and Secondaries can be modified independently. If s is
// nil, it returns an empty State.
func (s *State) Clone() *State {
	if s == nil {
		return new(State)
	}
	c := *s
	c.Roots.Roots, c.Secondaries = slices.Clone(s.Roots.Roots), maps.Clone(s.Secondaries)
	return &c
}

// At returns a copy of s with Index, and every other index that is zero, set to the given index.
func (s *State) At(index uint64) *State {
	c := s.Clone()
	c.Index = index
	unset := []*uint64{&c.Config.CreateIndex, &c.Config.ModifyIndex, &c.Roots.Index}
	for i := range c.Roots.Roots {
		unset = append(unset, &c.Roots.Roots[i].CreateIndex, &c.Roots.Roots[i].ModifyIndex)
	}
	for _, p := range unset {
		if *p == 0 {
			*p = index
		}
	}
	return c
}

// Rotated reports whether the active root is newer than the CA itself. It is false for a CA that was just created after data loss.
func (s *State) Rotated() bool {
	root := s.Roots.Active()
	return root != nil && root.CreateIndex > s.Config.CreateIndex
}

// RootSigner returns the active root with its key.
func (s *State) RootSigner() Signer { return Signer{s.Roots.Active().RootCert, s.RootKey} }

// LeafSigner returns the signer for leaves: the intermediate if there is one, else the active root.
func (s *State) LeafSigner() Signer {
	if s.Intermediate.Cert != "" {
		return s.Intermediate
	}
	return s.RootSigner()
}
