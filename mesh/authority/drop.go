package authority

import (
	"context"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
)

var errNoRotation = fault.Newf(fault.Invalid,
	"no root was dropped, because this configuration does not rotate the root to a new key: change RootGeneration, "+
		"or give your own root a new PrivateKey and RootCert, or replace the root in Vault")

// DropFormerRoots is like Configure, but c must rotate the root to a new key. The new root is not cross-signed and becomes the only
// root, so that certificates signed by a former root or its intermediates are no longer valid.
func (a *Authority) DropFormerRoots(ctx context.Context, c ca.Config) error {
	if !a.isPrimary() {
		return fault.Newf(fault.Invalid, "no root was dropped, because datacenter %q cannot rotate the root: "+
			"send the request to the primary datacenter %q", a.cfg.Datacenter, a.cfg.Primary())
	}
	return a.setConfig(ctx, c, a.replaceRoots)
}

func (a *Authority) replaceRoots(ctx context.Context, next *ca.State, c ca.Config) error {
	settings, err := c.Settings()
	if err != nil {
		return err
	}
	old := next.Clone()
	if old.Roots.Active() == nil || !mayChangeRoot(old, c.Provider, settings) {
		return errNoRotation
	}
	next.Config, next.Roots.Roots, next.Roots.ActiveRootID = c, nil, ""
	if err := a.rotate(ctx, old, next, true); err != nil {
		return err
	}
	if slices.ContainsFunc(old.Roots.Roots, func(former ca.Root) bool { return sameKey(former, *next.Roots.Active()) }) {
		return errNoRotation
	}
	return a.prepareSigning(ctx, next, settings)
}

func sameKey(a, b ca.Root) bool {
	certA, errA := ca.ParseCert(a.RootCert)
	certB, errB := ca.ParseCert(b.RootCert)
	return errA == nil && errB == nil && ca.SameKey(certA.PublicKey, certB.PublicKey)
}
