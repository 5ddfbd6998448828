package doctor

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/ca"
	"consul.internal/model/condition"
)

// rootWarning is how far in advance to warn that a root will expire. It leaves time to plan a rotation.
const rootWarning = 90 * 24 * time.Hour

// identity checks the service mesh certificates. It reports nothing if the mesh is not in use.
func (p *checker) identity(ctx context.Context) {
	if p.self == nil {
		return
	}
	var status ca.Status
	err := p.get(ctx, "/v1/internal/connect/ca/status", &status)
	switch refusal, _ := errors.AsType[api.StatusError](err); {
	case err == nil:
		p.judgeIdentity(status, time.Now())
	case refusal.Code != http.StatusNotFound && !p.noServer: // 404 means that the agent predates this endpoint
		p.found.Add(condition.RightMissing.Under("mesh").With("operator:read"), "certificates were not checked: %v", err)
	}
}

func (p *checker) judgeIdentity(status ca.Status, now time.Time) {
	before := len(p.found)
	first := slices.IndexFunc(status.Servers, func(s ca.ServerStatus) bool { return len(s.Certificates) > 0 })
	used := first >= 0 || len(status.Leaves) > 0
	for i, s := range status.Servers {
		if s.CannotSign != "" && used {
			p.found.Add(condition.MeshAuthorityFails, "server %s cannot sign certificates: %s", s.Server, s.CannotSign)
		}
		if s.Upkeep != "" {
			p.found.Add(condition.MeshAuthorityFails.As(condition.Advice),
				"server %s cannot keep the certificate authority up to date: %s", s.Server, s.Upkeep)
		}
		if i != first {
			continue
		}
		for _, l := range s.Certificates {
			p.judgeLifetime(l, now)
		}
		if len(s.Behind) > 0 {
			p.found.Add(condition.MeshRootsKept, "earlier roots stay trusted for these datacenters: %s", strings.Join(s.Behind, ", "))
		}
	}
	for _, l := range status.Leaves {
		p.judgeLifetime(l, now)
	}
	if first >= 0 && len(p.found) == before {
		p.found.Pass("mesh", "all servers can sign, this agent's certificates are renewed, and the root is valid until %s",
			ca.Stamp(status.Servers[first].Certificates[0].NotAfter))
	}
}

// judgeLifetime reports a certificate that should have been replaced by now.
func (p *checker) judgeLifetime(l ca.Lifetime, now time.Time) {
	left, late := l.NotAfter.Sub(now), l.NotAfter.Sub(l.NotBefore)/3
	problem, cause := condition.MeshCertificateExpires, ""
	if l.Kind == ca.KindRoot {
		problem, late = condition.MeshRootExpires, min(late, rootWarning)
	}
	if l.Error != "" {
		cause = "; the last request failed: " + l.Error
	}
	switch {
	case l.NotAfter.IsZero():
		p.found.Add(problem, "%s %q has no certificate%s", l.Kind, l.Name, cause)
	case left <= 0:
		p.found.Add(problem,
			"the %s certificate of %q expired at %s%s", l.Kind, l.Name, ca.Stamp(l.NotAfter), cause)
	case left < late/3:
		p.found.Add(problem,
			"the %s certificate of %q expires at %s%s", l.Kind, l.Name, ca.Stamp(l.NotAfter), cause)
	case left < late || cause != "":
		p.found.Add(problem.As(condition.Advice),
			"the %s certificate of %q expires at %s%s", l.Kind, l.Name, ca.Stamp(l.NotAfter), cause)
	}
}
