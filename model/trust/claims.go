package trust

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file has the rules for two ledgers with different roots; see "Peers that are behind" in the package comment.

// maxClaims bounds the records and the revoked sites of one Claims. The rest is claimed after these are confirmed.
const maxClaims = 64

// Claims holds what a ledger that is behind contains, and a current ledger lacks. Claims have no effect until they are confirmed.
type Claims struct {
	Servers      map[string]*Machine  `json:",omitempty"` // new records, and those with a new revocation or epoch
	RevokedSites map[string]time.Time `json:",omitempty"`
	Root         string               `json:",omitempty"` // the KeyID of the newest root, if the current ledger lacks that root
}

// IsEmpty reports whether nothing is claimed.
func (c Claims) IsEmpty() bool {
	return len(c.Servers) == 0 && len(c.RevokedSites) == 0 && c.Root == ""
}

// Ledger returns a ledger that, when merged, confirms the records and revocations.
func (c Claims) Ledger() *Ledger { return &Ledger{Servers: c.Servers, RevokedSites: c.RevokedSites} }

// Code identifies the claims, so that an operator confirms only what they have read.
func (c Claims) Code() string { return codeOf(c) }

func codeOf[V Claims | Rollback](v V) string {
	data, _ := json.Marshal(v) // fails only for a time that no valid record has
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:12])
}

// IsBehind reports whether the peer that has presented chain may be unaware of l's newest root. The certificates of roots are public,
// so only a chain whose signatures lead to that root proves otherwise.
func (l *Ledger) IsBehind(chain []*x509.Certificate) bool { return Certified(chain, l.RootID()) == nil }

// IsAhead reports whether chain proves that l's newest root has been replaced.
func (l *Ledger) IsAhead(chain []*x509.Certificate) bool {
	return !l.IsBehind(chain) && KeyID(chain[2].RawSubjectPublicKeyInfo) != l.RootID()
}

// RivalRoot returns the KeyID of the root that has signed the intermediate in chain, or "" if l has that root.
func (l *Ledger) RivalRoot(chain []*x509.Certificate) string {
	if len(chain) < 3 || slices.Contains(l.RootIDs(), KeyID(chain[2].RawSubjectPublicKeyInfo)) {
		return ""
	}
	return KeyID(chain[2].RawSubjectPublicKeyInfo)
}

// RootIDs returns the KeyID of each root, the oldest first.
func (l *Ledger) RootIDs() (ids []string) {
	for i := range l.Roots {
		ids = append(ids, (&Ledger{Roots: l.Roots[:i+1]}).RootID())
	}
	return ids
}

// WithoutSecrets returns the records and revocations of l, which a peer that is behind may always learn. It has no roots, because a
// server must not get a root without its key.
func (l *Ledger) WithoutSecrets() *Ledger {
	return &Ledger{Servers: l.Servers, RevokedSites: l.RevokedSites}
}

// ClaimsOf returns the records and revocations that a merge of o would add to l. It omits the servers that l counts as revoked anyway.
func (l *Ledger) ClaimsOf(o *Ledger) (c Claims) {
	for _, id := range slices.Sorted(maps.Keys(o.Servers)) {
		m, takes := mergeRecord(l.Servers, id, o.Servers[id])
		if !takes || len(c.Servers) == maxClaims || (l.IsRevoked(m) && m.Epoch <= l.EpochOf(m.Site)) {
			continue
		}
		if c.Servers == nil {
			c.Servers = map[string]*Machine{}
		}
		c.Servers[id] = m
	}
	for _, id := range slices.Sorted(maps.Keys(o.RevokedSites)) {
		if _, known := l.RevokedSites[id]; known || len(c.RevokedSites) == maxClaims || !idForm.MatchString(id) {
			continue
		}
		if c.RevokedSites == nil {
			c.RevokedSites = map[string]time.Time{}
		}
		c.RevokedSites[id] = o.RevokedSites[id]
	}
	return c
}

// Describe returns one phrase for each claim against l, in a fixed order.
func (l *Ledger) Describe(c Claims) (phrases []string) {
	for id, m := range c.Servers {
		server := fmt.Sprintf("server %s of %s (key %.8s, enrolled %s)", m.Name, m.Site.Datacenter, m.Key, m.Enrolled.Format(time.RFC3339))
		switch known := l.Servers[id]; {
		case m.Epoch > l.EpochOf(m.Site):
			phrases = append(phrases, fmt.Sprintf("a rebuild of %s with %s", m.Site.Datacenter, server))
		case !m.Revoked.IsZero():
			phrases = append(phrases, "the revocation of "+server)
		case known == nil:
			phrases = append(phrases, "the enrolment of "+server)
		default:
			phrases = append(phrases, "a later epoch of "+server)
		}
	}
	for id := range c.RevokedSites {
		name := "with the ID " + id
		for _, m := range l.Servers {
			if m.Site.ID == id {
				name = m.Site.Datacenter
			}
		}
		phrases = append(phrases, "the revocation of site "+name)
	}
	if c.Root != "" {
		phrases = append(phrases, "the new root "+c.Root)
	}
	slices.Sort(phrases)
	return phrases
}

// HasOlderRoot reports whether the roots of o would replace those of l in a merge.
func (l *Ledger) HasOlderRoot(o *Ledger) bool { return !l.IsForeign(o) && o.hasNewerRoot(l) }

// Receive merges the ledger of a source that is not behind into the ledger of the machine self.
//
// If o has a newer root, then l is the one that was behind, and a thief of its root may have added to it. The servers, revoked sites
// and WAN keys of o then replace those of l, and the claims of l are returned.
func (l *Ledger) Receive(o *Ledger, self *Machine) (_ *Ledger, dropped Claims) {
	if !l.HasOlderRoot(o) {
		return l.Merge(o), Claims{}
	}
	if !o.hasValidRoots(self.HoldsRoot()) {
		return l, Claims{}
	}
	kept := *l
	kept.Servers, kept.RevokedSites = nil, nil
	if len(o.WAN.Keys) > 0 {
		kept.WAN = o.WAN
	}
	next := kept.Merge(o)
	if self.Server {
		next = next.Merge(Of(new(*self)))
	}
	if self.Server && next.EpochOf(self.Site) < l.EpochOf(self.Site) { // the keys and the verdict may come from that rebuild
		next.Rebuild, next.LAN.Exposures = o.Rebuild, 0
		if len(o.LAN.Keys) > 0 {
			next.LAN = o.LAN
		}
	}
	return next, next.ClaimsOf(l)
}

// hasValidRoots reports whether each root is signed by its predecessor. With needsKey, RootKey must also belong to the newest root.
func (l *Ledger) hasValidRoots(needsKey bool) bool {
	var last *x509.Certificate
	for _, r := range l.Roots {
		root, err := x509.ParseCertificate(r.Cert)
		if err != nil || len(l.Roots) > maxRoots || (last != nil && root.CheckSignatureFrom(last) != nil) {
			return false
		}
		last = root
	}
	if !needsKey {
		return true
	}
	key, err := parseKey(l.RootKey)
	if err != nil {
		return false
	}
	public, ok := key.Public().(*ecdsa.PublicKey)
	return ok && public.Equal(last.PublicKey)
}

// isHeld reports whether a verified chain belongs to a server that is behind, in a site that has unconfirmed claims.
func (id *Identity) isHeld(chain []*x509.Certificate) bool {
	peer := claimOf(chain)
	hasNewest := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return bytes.Equal(c.Raw, id.Ledger.newestRoot().Cert) })
	return peer != nil && !hasNewest && id.HoldsSite(peer.Site)
}

// HoldsSite reports whether a server of another site has unconfirmed claims.
func (id *Identity) HoldsSite(site Site) bool {
	for source := range id.Unconfirmed {
		if m := id.Ledger.Servers[source]; m != nil && m.Site == site {
			return site != id.Self.Site
		}
	}
	return false
}

// AwaitsConfirmation reports whether the peer that has presented chain is a server of another site, whose enrolment is among the
// unconfirmed claims. That is no reason to trust the peer.
func (id *Identity) AwaitsConfirmation(chain []*x509.Certificate) bool {
	peer := claimOf(chain)
	if peer == nil || peer.Site == id.Self.Site || id.Ledger.IsRevoked(peer) {
		return false
	}
	for _, c := range id.Unconfirmed {
		if m := c.Servers[peer.ID()]; m != nil && m.Revoked.IsZero() {
			return true
		}
	}
	return false
}
