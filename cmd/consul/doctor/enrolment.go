package doctor

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
)

// enrolment checks the machine's identity. It asks even an agent that has refused the token, because a revoked agent says why.
func (p *checker) enrolment(ctx context.Context) {
	if dir := p.Paths.IdentityDir; dir != "" {
		p.readIdentity(dir)
	} else if !p.fromAgent {
		return
	}
	p.enrolmentStatus(ctx)
}

func (p *checker) enrolmentStatus(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	var status trust.Status
	if p.get(ctx, "/v1/agent/enrolment", &status) == nil {
		p.enrolled, p.trust = true, status
		p.show(status.Conditions())
		p.dropRevoked(status.RevokedServers)
	} else {
		p.show(p.trust.Clock.Conditions())
	}
}

func (p *checker) hasWrongClock() bool { return len(p.trust.Clock.Conditions().Faults()) > 0 }

// dropRevoked removes the revoked servers from the member lists, in which they remain until gossip forgets them.
// These servers need no repair.
func (p *checker) dropRevoked(names []string) {
	isRevoked := func(name string) bool { return slices.Contains(names, strings.ToLower(name)) }
	p.members = slices.DeleteFunc(p.members, func(m *api.AgentMember) bool {
		return m.Tags["role"] == "consul" && isRevoked(m.Name+"."+m.Tags["dc"])
	})
	p.wan = slices.DeleteFunc(p.wan, func(m *api.AgentMember) bool { return isRevoked(m.Name) })
}

// readIdentity completes the settings as the agent does when it starts.
func (p *checker) readIdentity(dir string) {
	p.enrolled = true
	id, err := identity.Inspect(dir)
	if errors.Is(err, fs.ErrPermission) {
		return
	}
	settings := p.Settings
	if err == nil {
		settings, err = p.WithIdentity(id)
	}
	if err != nil {
		p.found.Add(condition.IdentityDamaged, "%v", err)
		return
	}
	p.Settings, p.trust.Clock = settings, id.Clock()
}

// peerCertificates warns if a server's peers have presented file-based certificates that expire soon.
func (p *checker) peerCertificates(context.Context) {
	peers, _ := p.self["Stats"]["expiring_peers"].(map[string]any)
	for _, addr := range slices.Sorted(maps.Keys(peers)) {
		p.found.Add(condition.PeerCertificateExpires,
			"the agent at %s has connected with a certificate that expires on %v", addr, peers[addr])
	}
}
