package authority

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// maxSecondaries limits how many secondary datacenters can hold an intermediate.
const maxSecondaries = 1024

// renewIntermediate installs a new intermediate in next, signed by the primary datacenter's
// active root.
func (a *Authority) renewIntermediate(ctx context.Context, next *ca.State) error {
	p, settings, err := a.open(next.Config)
	if err != nil {
		return err
	}
	if !a.isPrimary() { // avoid creating a key in Vault that the primary would refuse to sign
		if _, err := a.tellPrimary(ctx, next, ""); err != nil {
			return err
		}
	}
	next.Intermediate, err = p.NewIntermediate(ctx,
		caTemplate(next, "new", settings.IntermediateCertTTL, nil), func(csr string) (string, error) {
			if a.isPrimary() {
				return a.signIntermediate(ctx, next, "pri", csr)
			}
			out, err := a.tellPrimary(ctx, next, csr)
			if err != nil {
				return "", err
			}
			next.Roots.ActiveRootID, next.Roots.TrustDomain, next.RootKey, next.Secondaries = out.Roots.ActiveRootID,
				out.Roots.TrustDomain, "", nil
			copyRoots(next, &out.Roots)
			return out.Cert, nil
		})
	return err
}

func (a *Authority) signIntermediate(ctx context.Context, s *ca.State, role, text string) (string, error) {
	p, settings, errOpen := a.open(s.Config)
	csr, errCSR := ca.ParseCSR(text)
	root, errRoot := ca.ParseCert(s.RootSigner().Cert)
	if err := errors.Join(errOpen, errCSR, errRoot, checkDepth(*s.Roots.Active(), 1)); err != nil {
		return "", err
	}
	template := caTemplate(s, role, settings.IntermediateCertTTL, root)
	// Let a secondary datacenter's intermediate sign CA certificates. If that datacenter is promoted to primary, its intermediate
	// must cross-sign the new root.
	template.MaxPathLenZero = role != "sec" || !secondariesMayCrossSign(s.Roots.Active())
	text, err := p.SignIntermediate(ctx, s.RootSigner(), csr, template)
	if err != nil {
		return "", err
	}
	cert, err := ca.ParseCert(text)
	if err == nil {
		err = cert.CheckSignatureFrom(root)
	}
	if err != nil {
		return "", fmt.Errorf(
			"the new intermediate is not signed by the active root; "+
				"if the root was replaced in Vault, set the CA configuration again: %w", err)
	}
	return ca.Encode(cert), nil
}

// intermediateDue reports whether the intermediate is past half its lifetime and a replacement
// would expire later. An intermediate signed while the clock was ahead is due immediately.
func intermediateDue(s *ca.State, now time.Time) bool {
	c, err := ca.ParseCert(s.Intermediate.Cert)
	if err != nil {
		return false
	}
	return c.NotBefore.Sub(now) > ca.MaxSkew || (now.After(ca.HalfLife(c)) && c.NotAfter.Add(2*backdate).Before(s.Roots.Active().NotAfter))
}

// Secondary records the root and leaf TTL that a secondary datacenter uses. If the request
// includes a CSR, it also signs a new intermediate for that datacenter.
func (a *Authority) Secondary(ctx context.Context, in *rpc.CASecondaryRequest) (*rpc.CASecondaryReply, error) {
	switch {
	case !a.isPrimary():
		return nil, fault.Newf(fault.Invalid,
			"the roots of datacenter %q are kept in %q: set the same primary_datacenter on all servers", a.cfg.Datacenter, a.cfg.Primary())
	case ca.CheckName(in.Name) != nil || in.Name == a.cfg.Datacenter:
		return nil, fault.Newf(fault.Invalid,
			"no intermediate certificate was signed: %.80q is not the name of a secondary datacenter", in.Name)
	}
	if err := a.Ensure(ctx); err != nil {
		return nil, err
	}
	out := new(rpc.CASecondaryReply)
	return out, a.change(ctx, func(next *ca.State) (err error) {
		if next.Index == 0 {
			return errRestored
		}
		if lacksRootKey(next) {
			if err := a.takeOver(ctx, next); err != nil {
				return err
			}
		}
		if _, known := next.Secondaries[in.Name]; !known && len(next.Secondaries) >= maxSecondaries {
			return fault.Newf(fault.Conflict,
				"%d datacenters have an intermediate, which is the limit: remove some with \"consul federation forget\"", maxSecondaries)
		}
		if in.CSR != "" {
			if out.Cert, err = a.signIntermediate(ctx, next, "sec", in.CSR); err != nil {
				return err
			}
		}
		used := next.Roots.Active()
		if i := next.Roots.Position(in.RootID); i >= 0 {
			used = &next.Roots.Roots[i]
		}
		if next.Secondaries == nil {
			next.Secondaries = map[string]string{}
		}
		// A datacenter that still reports a dropped root keeps its entry, so that it counts as behind.
		if in.RootID == "" || next.Secondaries[in.Name] != in.RootID {
			next.Secondaries[in.Name] = used.ID
		}
		used.LeafTTL = max(used.LeafTTL, min(in.LeafTTL, ca.MaxLeafTTL))
		out.Roots, out.CrossSigning = next.Clone().Roots, secondariesMayCrossSign(next.Roots.Active())
		return nil
	})
}

// errRestored is returned if a snapshot without an authority was restored during a request.
var errRestored = fault.Newf(fault.Unavailable, "the certificate authority was removed by a restore; try again")

// Forget removes a secondary datacenter so that it no longer delays the retirement of old roots.
// It reports whether the datacenter had an intermediate.
func (a *Authority) Forget(ctx context.Context, datacenter string) (known bool, err error) {
	if a.deps.Store.CA() == nil {
		return false, nil
	}
	err = a.change(ctx, func(next *ca.State) error {
		_, known = next.Secondaries[datacenter]
		delete(next.Secondaries, datacenter)
		return nil
	})
	return known, err
}

// tellPrimary tells the primary datacenter which root is in use and, if csr is not empty, asks
// the primary to sign it.
func (a *Authority) tellPrimary(ctx context.Context, s *ca.State, csr string) (*rpc.CASecondaryReply, error) {
	settings, err := s.Config.Settings()
	if err != nil {
		return nil, err
	}
	in := &rpc.CASecondaryRequest{
		Target: rpc.Target{Datacenter: a.cfg.Primary(), Token: a.deps.ReplicationToken()}, Name: a.cfg.Datacenter,
		RootID: s.Roots.ActiveRootID, LeafTTL: settings.LeafCertTTL, CSR: csr,
	}
	out, err := rpc.Call(ctx, a.deps.Remote, rpc.CASecondary, in)
	switch { // drop err's fault kind, which does not apply to this datacenter or its caller
	case errors.Is(err, fault.Denied):
		return nil, fmt.Errorf(
			"the primary datacenter %s refused the replication token (acl.tokens.replication), "+
				"which needs operator:write for an intermediate certificate: %v", a.cfg.Primary(), err)
	case err != nil && ctx.Err() != nil:
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	case err != nil:
		return nil, fmt.Errorf("could not get an intermediate certificate from the primary datacenter %s: %v", a.cfg.Primary(), err)
	case out.Roots.Active() == nil:
		return nil, fmt.Errorf("the primary datacenter %s has sent no active root certificate: run \"consul doctor\" there", a.cfg.Primary())
	}
	return out, nil
}

// copyRoots copies the primary's roots into a secondary datacenter's state. The root that signed
// the local intermediate stays active and is kept even if the primary has removed it.
func copyRoots(next *ca.State, primary *ca.Roots) {
	list := slices.Clone(primary.Roots)
	for i, r := range list {
		if at := next.Roots.Position(r.ID); at >= 0 {
			list[i] = next.Roots.Roots[at]
			list[i].RootCert, list[i].CrossSigned = r.RootCert, r.CrossSigned
		}
	}
	if own := next.Roots.Active(); own != nil && primary.Position(own.ID) < 0 {
		list = slices.Insert(list, 0, *own)
	}
	next.Roots.Roots = list
}

// secondary keeps a secondary datacenter's intermediate chained to the primary's active root.
type secondary struct {
	*Authority
	index    uint64 // index of the primary's roots as last processed
	reported uint64 // index of the local state last reported to the primary
	upgraded bool   // this leader has already replaced an intermediate that could not cross-sign
}

// step waits up to rpc.MaxWait for the primary's roots to change, then updates the local CA.
func (f *secondary) step(ctx context.Context) error {
	index := f.index
	f.index = 0 // if this step fails, the next query must not block
	out, err := rpc.Call(ctx, f.deps.Remote, rpc.CARoots, &rpc.CARootsRequest{
		ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: f.cfg.Primary()}, MinIndex: index, MaxWait: rpc.MaxWait},
	})
	switch {
	case err != nil && f.deps.Store.CA() == nil:
		return errUnused
	case err != nil:
		return fmt.Errorf(
			"could not read the roots of the primary datacenter %s; this datacenter signs with its intermediate meanwhile: %w",
			f.cfg.Primary(), err)
	case out.Roots.Active() == nil: // no mesh yet, or a new cluster awaiting a restore
		f.index = out.Index
		return nil
	}
	if err := f.adopt(ctx, &out.Roots); err != nil {
		return err
	}
	if s := f.deps.Store.CA(); s != nil && (s.Index != f.reported || out.Index != index) {
		told, err := f.tellPrimary(ctx, s, "")
		if err != nil {
			return err
		}
		f.reported = s.Index
		if told.CrossSigning && !f.upgraded && !mayCrossSign(s.Intermediate.Cert) {
			if err := f.change(ctx, func(next *ca.State) error { return f.replaceIntermediate(ctx, next) }); err != nil {
				return err
			}
			f.upgraded = true
		}
	}
	f.index = out.Index
	return nil
}

// adopt stores the primary's roots, then renews the intermediate if needed. The roots go first so
// that they are trusted even if no intermediate can be obtained.
func (f *secondary) adopt(ctx context.Context, primary *ca.Roots) error {
	err := f.change(ctx, func(next *ca.State) error {
		if next.Roots.TrustDomain == primary.TrustDomain {
			copyRoots(next, primary)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.change(ctx, func(next *ca.State) error {
		if next.Roots.ActiveRootID == primary.ActiveRootID && next.Roots.TrustDomain == primary.TrustDomain &&
			next.Intermediate.Cert != "" && !intermediateDue(next, time.Now()) {
			return nil
		}
		return f.replaceIntermediate(ctx, next)
	})
}

func (f *secondary) replaceIntermediate(ctx context.Context, next *ca.State) error {
	next.Intermediate = ca.Signer{}
	return f.configure(ctx, next, next.Config)
}
