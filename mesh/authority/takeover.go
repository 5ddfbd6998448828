package authority

import (
	"context"
	"crypto/x509"

	"consul.internal/model/ca"
	"go.uber.org/zap"
)

// lacksRootKey reports whether s is the state of a secondary that would keep the root's key itself. With Vault, a
// datacenter that becomes the primary signs with the root at its RootPKIPath.
func lacksRootKey(s *ca.State) bool { return s.Config.Provider != ca.Vault && s.RootKey == "" }

// takeOver gives a former secondary a root of its own. The earlier roots stay until every other datacenter has moved.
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

// crossDepth is the number of CA certificates below an intermediate that has cross-signed a root: that root, and the
// intermediate of another datacenter.
const crossDepth = 2

// mayCrossSign reports whether the path length of an intermediate lets it cross-sign a root.
func mayCrossSign(intermediate string) bool {
	c, err := ca.ParseCert(intermediate)
	return err == nil && allowsDepth(c, crossDepth)
}

func allowsDepth(c *x509.Certificate, depth int) bool {
	return c.MaxPathLen < 0 || c.MaxPathLen >= depth
}

// secondariesMayCrossSign reports whether a root leaves room for intermediates that cross-sign.
func secondariesMayCrossSign(root *ca.Root) bool { return checkDepth(*root, crossDepth+1) == nil }

// crossSignByIntermediate returns the certificates that chain a new root to the former ones, through the intermediate
// of old. It returns none if that intermediate cannot do it.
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
	template.NotAfter = issuer.NotAfter // a datacenter may be partitioned indefinitely
	cross, err := builtin{}.CrossSign(ctx, old.Intermediate, other, template)
	if err != nil {
		return nil, err
	}
	// Both certificates are one element, because retire drops one element with each root.
	return append([]string{cross + old.Intermediate.Cert}, old.Roots.Active().CrossSigned...), nil
}
