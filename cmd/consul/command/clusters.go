package command

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

// Clusters groups the live servers among a datacenter's members by raft cluster, and formats each
// group as "{a, b}". A healthy datacenter has only one group.
func Clusters(members []*api.AgentMember) []string {
	const alive = 1
	byID := map[string][]string{}
	for _, m := range members {
		if id := m.Tags["cluster"]; id != "" && m.Status == alive {
			byID[id] = append(byID[id], m.Name)
		}
	}
	var out []string
	for _, names := range byID {
		slices.Sort(names)
		out = append(out, "{"+strings.Join(names, ", ")+"}")
	}
	slices.Sort(out)
	return out
}

// WarnOfClusters prints a warning if the servers in the agent's gossip pool belong to more than one
// raft cluster. It prints nothing if the members cannot be read.
func (c *Command) WarnOfClusters(client *api.Client) {
	members, _ := client.Agent().Members(false)
	if all := Clusters(members); len(all) > 1 {
		c.Fail("Warning: the servers form %d separate clusters: %s.\nSee \"Two clusters in one pool\" in docs/guides/clones.md.",
			len(all), strings.Join(all, " and "))
	}
}
