package trust

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// The organizational units in the subjects of intermediates and leaves.
const (
	unitDatacenter = "consul enrolled datacenter"
	unitBranch     = "consul enrolled branch"
	unitServer     = "server"
	unitClient     = "client"
	unitEpoch      = "epoch " // followed by the Epoch of a server, unless that is 0
)

func (s Site) subject() pkix.Name {
	unit := unitDatacenter
	if s.Branch {
		unit = unitBranch
	}
	return pkix.Name{CommonName: s.Datacenter, SerialNumber: s.ID, OrganizationalUnit: []string{unit}}
}

func hasUnit(c *x509.Certificate, unit string) bool {
	return slices.Contains(c.Subject.OrganizationalUnit, unit)
}

func isIntermediate(c *x509.Certificate) bool {
	return hasUnit(c, unitDatacenter) || hasUnit(c, unitBranch)
}

// IsEnrolled reports whether a chain contains a site's intermediate. It verifies nothing.
func IsEnrolled(chain []*x509.Certificate) bool { return slices.ContainsFunc(chain, isIntermediate) }

// Certify returns the chain of a machine: a new leaf, the site's intermediate, and all roots from the newest to the oldest.
// The leaf contains enough information to recreate the machine's record.
func (l *Ledger) Certify(m *Machine, public crypto.PublicKey, now time.Time) ([][]byte, error) {
	issuer, err := l.IssuerOf(m.Site, now)
	if err != nil {
		return nil, err
	}
	role, usage := unitClient, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if m.Server {
		role, usage = unitServer, append(usage, x509.ExtKeyUsageServerAuth)
	}
	units, epoch := []string{role}, m.Epoch
	if record := l.Servers[m.ID()]; record != nil {
		epoch = max(epoch, record.Epoch)
	}
	if m.Server && epoch > 0 {
		units = append(units, unitEpoch+strconv.FormatInt(int64(epoch), 10))
	}
	leaf, err := issuer.sign(&x509.Certificate{
		Subject:   pkix.Name{CommonName: m.Name, SerialNumber: m.Invitation, OrganizationalUnit: units, Organization: m.Services},
		DNSNames:  []string{role + "." + m.Site.Datacenter + "." + l.Domain},
		NotBefore: now.Add(-Backdate), NotAfter: now.Add(leafLife),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage,
	}, public)
	chain := [][]byte{leaf, issuer.Cert}
	for _, r := range slices.Backward(l.Roots) {
		chain = append(chain, r.Cert)
	}
	return chain, err
}

// claimOf returns the machine that a chain identifies, without verifying any signature. It returns nil unless the second certificate is
// the chain's only intermediate: a site must neither use its intermediate as a leaf, nor sign the intermediate of another site.
func claimOf(chain []*x509.Certificate) *Machine {
	if slices.IndexFunc(chain, isIntermediate) != 1 || slices.ContainsFunc(chain[2:], isIntermediate) {
		return nil
	}
	leaf, issuer := chain[0], chain[1]
	return &Machine{
		Site: Site{ID: issuer.Subject.SerialNumber, Datacenter: issuer.Subject.CommonName, Branch: hasUnit(issuer, unitBranch)},
		Name: leaf.Subject.CommonName, Server: hasUnit(leaf, unitServer), Key: KeyID(leaf.RawSubjectPublicKeyInfo),
		Invitation: leaf.Subject.SerialNumber, Services: leaf.Subject.Organization, Epoch: epochOf(leaf),
	}
}

func epochOf(leaf *x509.Certificate) Epoch {
	for _, unit := range leaf.Subject.OrganizationalUnit {
		if digits, ok := strings.CutPrefix(unit, unitEpoch); ok {
			epoch, _ := strconv.ParseInt(digits, 10, 64) // 0 if it is malformed
			return Epoch(epoch)
		}
	}
	return 0
}

// Certified returns the machine that a chain identifies, or nil unless the chain leads to the root with the given KeyID. It ignores
// all dates, so that machines with expired certificates can renew them.
func Certified(chain []*x509.Certificate, root string) *Machine {
	end := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return KeyID(c.RawSubjectPublicKeyInfo) == root })
	if end < 2 || end > maxRoots+1 {
		return nil
	}
	for i := end - 1; i >= 0; i-- { // from the root down, so that a stranger costs one verification
		if chain[i].CheckSignatureFrom(chain[i+1]) != nil {
			return nil
		}
	}
	return claimOf(chain)
}

// Recognize identifies the peer of an exchange, which has proved possession of the leaf's private key.
// A key that is recorded in the ledger is sufficient. Any other key needs a certificate that chains to the newest root.
func (l *Ledger) Recognize(chain []*x509.Certificate) (*Machine, error) {
	m := claimOf(chain)
	if m != nil {
		if l.IsRevoked(m) {
			return nil, ErrRevoked(m)
		}
		if record := l.Machine(m.ID()); record != nil {
			return record, nil
		}
		m = Certified(chain, l.RootID())
	}
	if m == nil {
		return nil, fault.Newf(fault.Denied, "the machine's key is not recorded, "+
			"and its certificate is from another federation or from a replaced root: enrol it again with a new invitation")
	}
	return m, m.Validate()
}

// ErrRevoked returns the error for a revoked machine.
func ErrRevoked(m *Machine) error {
	return fault.Newf(fault.Denied, "machine %.140q of datacenter %.80q is revoked: enrol it again with a new key and a new invitation",
		m.Name, m.Site.Datacenter)
}

// endsAtReplacedRoot reports whether a verified chain contains one of the ledger's roots, but not the newest.
func (l *Ledger) endsAtReplacedRoot(chain []*x509.Certificate) bool {
	inChain := func(r Root) bool {
		return slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return bytes.Equal(c.Raw, r.Cert) })
	}
	return !inChain(l.newestRoot()) && slices.ContainsFunc(l.Roots, inChain)
}

// Permit returns an error unless the peer, whose chain has been verified, may be connected to this machine.
// The link argument is true for a federation link.
func (id *Identity) Permit(chain []*x509.Certificate, link bool) error {
	replaced := id.Ledger.endsAtReplacedRoot(chain)
	if !IsEnrolled(chain) && (!replaced || id.Ledger.Adopted) {
		return nil // a certificate from a file
	}
	peer, own := claimOf(chain), id.Self.Site
	switch {
	case replaced && (peer == nil || id.Ledger.Machine(peer.ID()) == nil): // a thief may have that root's key
		return fault.Newf(fault.Denied, "the peer's key is not recorded, and its certificate is from a replaced root: it must renew first")
	case peer == nil:
		return fault.Newf(fault.Denied, "the certificate of a site's intermediate cannot be used for a machine")
	case id.Ledger.IsRevoked(peer):
		return ErrRevoked(peer)
	case id.Ledger.IsOfUnknownRebuild(peer):
		return fault.Newf(fault.Denied, "server %.140q belongs to a rebuild of %s that this machine does not recognise",
			peer.Name, peer.Site.Datacenter)
	case id.isHeld(chain):
		return fault.Newf(fault.Denied, `%s has missed a new root, and its changes await a confirmation: run "consul status" on %s`,
			peer.Site.Datacenter, id.Self.Name)
	case peer.Site == own:
		return nil
	case !peer.Server || !id.Self.Server || peer.Site.Datacenter == own.Datacenter:
		return fault.Newf(fault.Denied, "machine %.140q is enrolled in another site, named %s: check retry_join", peer.Name, peer.Site.Datacenter)
	case (peer.Site.Branch || own.Branch) && (!link || peer.Site.Branch == own.Branch):
		return fault.Newf(fault.Denied, "%s and %s cannot connect this way, because a branch only has links to its hub: check federation.link",
			own.Datacenter, peer.Site.Datacenter)
	case peer.Site.Branch && !id.Ledger.Branches()[peer.Site.Datacenter]: // the hub would not restrict it
		return fault.Newf(fault.Denied, "this server does not know branch %s yet; the branch tries again", peer.Site.Datacenter)
	}
	return nil
}
