package operator

import (
	"cmp"

	"github.com/hashicorp/consul/api"
)

// memberStatus returns the name of a member's status in the gossip pool.
func memberStatus(m *api.AgentMember) string {
	return cmp.Or(map[int]string{1: "alive", 2: "leaving", 3: "left", 4: "failed"}[m.Status], "unknown")
}

// poolStatuses returns each gossip member's status, keyed by node ID. It returns nil on error,
// because the peer list is still useful without statuses.
func poolStatuses(client *api.Client) map[string]string {
	members, err := client.Agent().Members(false)
	if err != nil {
		return nil
	}
	statuses := map[string]string{}
	for _, m := range members {
		statuses[m.Tags["id"]] = memberStatus(m)
	}
	return statuses
}

// staleState returns the State column of "list-peers -stale" for a non-leader. status is the
// server's gossip status, or "" if unknown.
func staleState(s *api.RaftServer, status string, hasLeader bool) string {
	if hasLeader && (status == "alive" || (status == "" && s.Node != "(unknown)")) {
		return "follower"
	}
	return cmp.Or(status, "unknown")
}
