package authority

import (
	"context"
	"crypto/x509"

	"consul.internal/model/ca"
	"go.uber.org/zap"
)

// lacksRootKey reports whether s uses the built-in provider but has no root key. That is the case in a secondary datacenter, and
// right after its promotion to primary. The Vault provider needs no stored key: a promoted datacenter signs with the root at its
// RootPKIPath.
func lacksRootKey(s *ca.State) bool { return s.Config.Provider != ca.Vault && s.RootKey == "" }

// takeOver creates a new root for a secondary datacenter that was promoted to primary. The earlier roots stay trusted until all
// other datacenters have switched to the new root.
func (a *Authority) takeOver(ctx context.Context, next *ca.State) error {
	if next.Secondaries == nil {
		next.Secondaries = map[string]string{}
	}
	for _, name := range a.deps.Datacenters() {
		if _, known := next.Secondaries[name]; !known && name != a.cfg.Datacenter && len(next.Secondaries) < maxSecondaries {
			next.Secondaries[name] = next.Roots.Roots[0].ID
		}
	}
	if !mayCrossSign(next.Intermediate.Cert) {
		a.deps.Log.Warn("the intermediate of this new primary may not cross-sign its new root; " +
			"connections between datacenters fail until both sides have the new root")
	}
	former := next.Roots.ActiveRootID
	if err := a.configure(ctx, next, next.Config); err != nil {
		return err
	}
	a.deps.Log.Info("this datacenter has become the primary, and takes over the mesh's root", zap.String("former_root", former))
	return nil
}

// crossDepth is the path length that an intermediate needs in order to cross-sign a root. Two CA certificates come below it: the
// cross-signed root, and another datacenter's intermediate.
const crossDepth = 2

// mayCrossSign reports whether the path length of an intermediate lets it cross-sign a root.
func mayCrossSign(intermediate string) bool {
	c, err := ca.ParseCert(intermediate)
	return err == nil && allowsDepth(c, crossDepth)
}

func allowsDepth(c *x509.Certificate, depth int) bool {
	return c.MaxPathLen < 0 || c.MaxPathLen >= depth
}

// secondariesMayCrossSign reports whether root's path length constraint allows its intermediates to cross-sign another root.
func secondariesMayCrossSign(root *ca.Root) bool { return checkDepth(*root, crossDepth+1) == nil }

// crossSignByIntermediate cross-signs a new root with old.Intermediate, and returns the certificates that chain the new root to the
// former roots. It returns nil if the intermediate's path length forbids cross-signing.
func crossSignByIntermediate(ctx context.Context, old *ca.State, root ca.Root) ([]string, error) {
	if !mayCrossSign(old.Intermediate.Cert) {
		return nil, nil
	}
	issuer, err := ca.ParseCert(old.Intermediate.Cert)
	if err != nil {
		return nil, err
	}
	other, err := ca.ParseCert(root.RootCert)
	if err != nil {
		return nil, err
	}
	template := newTemplate(0, nil)
	template.NotAfter = issuer.NotAfter // Use the longest possible lifetime, because a datacenter may be partitioned indefinitely.
	cross, err := builtin{}.CrossSign(ctx, old.Intermediate, other, template)
	if err != nil {
		return nil, err
	}
	// Store both certificates in one element, because retire drops one element for each root that it removes.
	return append([]string{cross + old.Intermediate.Cert}, old.Roots.Active().CrossSigned...), nil
}
