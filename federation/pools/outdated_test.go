package pools

import (
	"slices"
	"testing"

	"consul.internal/gossip"
	"consul.internal/lan"
)

func TestOutdatedClients(t *testing.T) {
	got := outdatedClients([]gossip.AgentMember{
		{Member: gossip.Member{Name: "old", Status: gossip.StatusAlive}},
		{Member: gossip.Member{Name: "gone", Status: gossip.StatusLeft}},
		{Member: gossip.Member{Name: "new", Status: gossip.StatusAlive, Tags: map[string]string{lan.TagPings: "1"}}},
		{Member: gossip.Member{Name: "server", Status: gossip.StatusAlive}, Server: new(gossip.ServerMember)},
	})
	if !slices.Equal(got, []string{"old"}) {
		t.Errorf("outdated: %v", got)
	}
}
