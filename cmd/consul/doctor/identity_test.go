package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/ca"
)

func TestJudgeIdentity(t *testing.T) {
	now := time.Now()
	cert := func(kind string, hours, left time.Duration, err string) []ca.Lifetime {
		return []ca.Lifetime{{Kind: kind, Name: "x", NotBefore: now.Add((left - hours) * time.Hour), NotAfter: now.Add(left * time.Hour), Error: err}}
	}
	root := cert(ca.KindRoot, 87600, 3000, "")
	for want, status := range map[string]ca.Status{
		"[]":                             {Servers: []ca.ServerStatus{{CannotSign: "down, but the mesh is not used"}}},
		"ok all servers can sign":        {Servers: []ca.ServerStatus{{Certificates: root}}, Leaves: cert(ca.KindService, 72, 29, "")},
		"fault server b cannot sign":     {Servers: []ca.ServerStatus{{Certificates: root}, {Server: "b", CannotSign: "why"}}},
		"advice the root certificate":    {Servers: []ca.ServerStatus{{Certificates: cert(ca.KindRoot, 87600, 2000, "")}}},
		"fault the root certificate":     {Servers: []ca.ServerStatus{{Certificates: cert(ca.KindRoot, 87600, 100, "")}}},
		"these datacenters: dc2":         {Servers: []ca.ServerStatus{{Certificates: root, Behind: []string{"dc2"}}}},
		"advice the service certificate": {Leaves: cert(ca.KindService, 72, 23, "")},
		"request failed: disk full":      {Leaves: cert(ca.KindService, 72, 35, "disk full")},
		"expired at":                     {Leaves: cert(ca.KindService, 72, -1, "")},
		"has no certificate":             {Leaves: []ca.Lifetime{{Kind: ca.KindAgent}}},
	} {
		var p checker
		p.judgeIdentity(status, now)
		if len(p.found) > 1 || !strings.Contains(fmt.Sprint(findings(p.found)), want) {
			t.Errorf("found %v, want %q", findings(p.found), want)
		}
	}
}
