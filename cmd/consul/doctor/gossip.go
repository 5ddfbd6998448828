package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/lookups"
)

// maxBlocked is the maximum number of members listed in a finding about blocked gossip.
const maxBlocked = 10

// blockedGossip finds members that this agent's gossip marks as failed but the leader considers alive. It reports them as a fault
// and returns them.
func (p *checker) blockedGossip(ctx context.Context) map[*api.AgentMember]bool {
	failed := slices.DeleteFunc(slices.Clone(p.members), func(m *api.AgentMember) bool {
		return m.Status != memberFailed || m.Tags["restart"] != "" // a restarting member is expected to be failed but passing
	})
	if !p.hasLeader || len(failed) == 0 {
		return nil
	}
	q := &api.QueryOptions{Filter: lookups.OnlyNodeStates}
	checks, _, err := p.client.Health().State(api.HealthPassing, q.WithContext(ctx))
	if err != nil {
		p.unchecked("gossip", "whether the leader reaches the failed members", err)
		return nil // the members are reported as failed
	}
	alive := map[string]bool{}
	for _, c := range checks {
		if c.CheckID == catalog.SerfHealth {
			alive[c.Node] = true
		}
	}
	blocked := map[*api.AgentMember]bool{}
	var names []string
	for _, m := range failed {
		if !alive[m.Name] {
			continue
		}
		blocked[m] = true
		if len(names) < maxBlocked {
			names = append(names, fmt.Sprintf("%s (%s port %d)", m.Name, m.Addr, m.Port))
		}
	}
	if more := len(blocked) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	// A lost local address or a server's old disk would be the cause, and is reported elsewhere.
	if len(blocked) > 0 && len(p.lostAddresses()) == 0 && p.trust.OlderServer == "" {
		p.found.Add(condition.GossipBlocked.With(strconv.Itoa(p.Ports.SerfLAN)),
			"this agent cannot reach these members, although the leader sees them as alive: %s", strings.Join(names, ", "))
	}
	return blocked
}
