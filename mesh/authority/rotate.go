package authority

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"github.com/hashicorp/go-uuid"
)

const (
	// minCrossTTL is the minimum lifetime of a cross-signed root. It matches the lifetime in Consul.
	minCrossTTL = 7 * 24 * time.Hour
	// maxRoots limits the number of roots, and therefore the length of a leaf's chain.
	maxRoots = 32
)

// rotate obtains a root from the provider configured in next and activates it. The previous root cross-signs the new root, so that
// peers that trust only the previous root accept new leaves. force skips the cross-signing.
func (a *Authority) rotate(ctx context.Context, old, next *ca.State, force bool) error {
	p, settings, err := a.open(next.Config)
	if err != nil {
		return err
	}
	if next.Roots.TrustDomain == "" {
		id, err := uuid.GenerateUUID()
		if err != nil {
			return err
		}
		next.Roots.TrustDomain = cmp.Or(strings.ToLower(settings.ClusterID), id) + ca.TrustSuffix
	}
	signer, err := p.Root(ctx, caTemplate(next, "pri", settings.RootCertTTL, nil))
	var root ca.Root
	if err == nil {
		root, err = ca.NewRoot(signer.Cert, next.Config.Provider, next.Roots.TrustDomain, time.Now())
	}
	if err == nil && next.Roots.Position(root.ID) < 0 {
		err = checkNewRoot(root, next.Config.Provider, settings)
	}
	if err == nil && len(next.Secondaries) > 0 {
		err = checkDepth(root, 1)
	}
	if err != nil {
		return fault.Newf(fault.Invalid, "the new root certificate cannot be used: %w", err)
	}
	next.RootKey = signer.Key
	if root.ID == next.Roots.ActiveRootID {
		next.Roots.Active().RootCert = root.RootCert // the root's issuer chain may have changed
		return nil
	}
	if i := next.Roots.Position(root.ID); i >= 0 { // an earlier root is being reactivated
		root.LeafTTL, root.CreateIndex = next.Roots.Roots[i].LeafTTL, next.Roots.Roots[i].CreateIndex
		next.Roots.Roots = slices.Delete(next.Roots.Roots, i, i+1)
	}
	if len(next.Roots.Roots) >= maxRoots {
		return fault.Newf(fault.Conflict,
			"the mesh has %d root certificates, which is the limit: wait until earlier ones are removed; "+
				"\"consul doctor\" names the datacenters that delay this", maxRoots)
	}
	if former := old.Roots.Active(); former != nil && !force && time.Now().Before(former.NotAfter) {
		depth := 1
		if len(next.Secondaries) > 0 || settings.UseIntermediate || next.Config.Provider == ca.Vault {
			depth++
		}
		if root.CrossSigned, err = a.crossSign(ctx, old, next.Config, root, depth); err != nil {
			return fault.Newf(fault.Conflict,
				"the present root could not cross-sign the new one: %w. ForceWithoutCrossSigning rotates anyway; "+
					"connections then fail until both sides have the new root", err)
		}
	}
	root.LeafTTL = max(root.LeafTTL, settings.LeafCertTTL)
	next.Roots.Roots, next.Roots.ActiveRootID, next.Intermediate = append(next.Roots.Roots, root), root.ID, ca.Signer{}
	return nil
}

// checkDepth returns an error unless root's path length constraint allows depth intermediates.
func checkDepth(root ca.Root, depth int) error {
	c, err := ca.ParseCert(root.RootCert)
	if err == nil && !allowsDepth(c, depth) {
		err = fmt.Errorf("the certificate %q has pathlen %d: create it with at least %d", c.Subject, c.MaxPathLen, depth)
	}
	return err
}

// crossSign returns the certificates that chain a new root to the roots still in use.
func (a *Authority) crossSign(ctx context.Context, old *ca.State, next ca.Config, root ca.Root, depth int) ([]string, error) {
	if lacksRootKey(old) {
		return crossSignByIntermediate(ctx, old, root)
	}
	former := old.Roots.Active()
	p, _, errOpen := a.open(crossSigner(old.Config, next))
	issuer, errIssuer := ca.ParseCert(former.RootCert)
	other, errOther := ca.ParseCert(root.RootCert)
	if err := errors.Join(errOpen, errIssuer, errOther, checkDepth(*former, depth)); err != nil {
		return nil, err
	}
	template := newTemplate(max(minCrossTTL, 2*former.LeafTTL), issuer)
	if len(old.Secondaries) > 0 {
		// Use the longest lifetime. A datacenter may be partitioned indefinitely, and the old key is discarded, so it cannot sign
		// again.
		template.NotAfter = issuer.NotAfter
	}
	text, err := p.CrossSign(ctx, old.RootSigner(), other, template)
	if err != nil {
		return nil, err
	}
	cross, err := ca.ParseCert(text)
	if err == nil {
		err = cross.CheckSignatureFrom(issuer)
	}
	if err != nil {
		return nil, err
	}
	if len(behind(old)) > 0 {
		return append([]string{ca.Encode(cross)}, former.CrossSigned...), nil
	}
	return []string{ca.Encode(cross)}, nil
}

// crossSigner returns the configuration with which the old root signs the new root. It normally returns old. If old and next use
// the same Vault mount, it returns next, because the Vault token in old may no longer be valid.
func crossSigner(old, next ca.Config) ca.Config {
	a, errOld := old.Settings()
	b, errNext := next.Settings()
	if errOld != nil || errNext != nil || old.Provider != ca.Vault || next.Provider != ca.Vault {
		return old
	}
	sameNamespace := cmp.Or(a.RootPKINamespace, a.Namespace) == cmp.Or(b.RootPKINamespace, b.Namespace)
	if a.Address == b.Address && a.RootPKIPath == b.RootPKIPath && sameNamespace {
		return next
	}
	return old
}

// behind returns the secondary datacenters that have not yet moved to the active root.
func behind(s *ca.State) []string {
	var names []string
	for name, id := range s.Secondaries {
		if id != s.Roots.ActiveRootID {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// retire removes a root two leaf TTLs after all datacenters have moved to a newer root. A
// partitioned server may keep signing for one TTL, and its last leaf is valid for a second TTL.
func (a *Authority) retire(s *ca.State, now time.Time) {
	oldestUsed := s.Roots.Position(s.Roots.ActiveRootID)
	for _, id := range s.Secondaries {
		if i := s.Roots.Position(id); i >= 0 {
			oldestUsed = min(oldestUsed, i)
		}
	}
	for i := range s.Roots.Roots {
		if r := &s.Roots.Roots[i]; i >= oldestUsed {
			r.RetireAt = time.Time{}
		} else if r.RetireAt.IsZero() {
			r.RetireAt = now.Add(2 * r.LeafTTL).Truncate(time.Second)
		}
	}
	a.retiring = retireDeadlines(s.Roots.Roots, a.retiring, now)
	s.Roots.Roots = slices.DeleteFunc(s.Roots.Roots, func(r ca.Root) bool {
		return !r.RetireAt.IsZero() && !now.Before(r.RetireAt) && !now.Before(a.retiring[r.ID])
	})
	if active, earlier := s.Roots.Active(), len(s.Roots.Roots)-1; len(active.CrossSigned) > earlier {
		active.CrossSigned = append([]string(nil), active.CrossSigned[:earlier]...)
	}
}
