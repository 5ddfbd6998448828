package authority

import (
	"cmp"
	"context"

	"consul.internal/model/ca"
)

// Status returns this server's CA status without contacting the provider.
func (a *Authority) Status() ca.ServerStatus {
	var out ca.ServerStatus
	if err := cmp.Or(a.failure(taskUpkeep), a.failure(taskSecondary)); err != nil {
		out.Upkeep = err.Error()
	}
	i, err := a.issuer()
	if err != nil || a.cfg.Disabled {
		return out
	}
	root := i.state.Roots.Active()
	out.Behind = behind(i.state)
	out.Certificates = []ca.Lifetime{{Kind: ca.KindRoot, Name: a.cfg.Datacenter, NotBefore: root.NotBefore, NotAfter: root.NotAfter}}
	if i.state.Intermediate.Cert != "" {
		out.Certificates = append(out.Certificates, ca.Lifetime{
			Kind: ca.KindIntermediate, Name: a.cfg.Datacenter, NotBefore: i.cert.NotBefore, NotAfter: i.cert.NotAfter,
		})
	}
	if err := cmp.Or(a.maySign(i), a.failure(taskSign)); err != nil {
		out.CannotSign = err.Error()
	}
	return out
}

// Probe signs a test certificate and returns the resulting status.
func (a *Authority) Probe(ctx context.Context) ca.ServerStatus {
	if i, err := a.issuer(); err == nil && !a.cfg.Disabled {
		if err := a.trySigning(ctx, i.state); ctx.Err() == nil {
			a.setFailure(taskSign, err)
		}
	}
	return a.Status()
}
