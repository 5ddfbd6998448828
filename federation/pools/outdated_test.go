package pools

import (
	"slices"
	"testing"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/model/capability"
)

func TestOutdatedClients(t *testing.T) {
	members := []gossip.AgentMember{
		{Member: gossip.Member{Name: "old", Status: gossip.StatusAlive}},
		{Member: gossip.Member{Name: "gone", Status: gossip.StatusLeft}},
		{Member: gossip.Member{Name: "new", Status: gossip.StatusAlive, Tags: map[string]string{lan.TagPings: "1", "build": "1.21.0+0.3.0:a"}}},
		{Member: gossip.Member{Name: "server", Status: gossip.StatusAlive}, Server: new(gossip.ServerMember)},
	}
	for level, want := range map[capability.Level][]string{7: {"old"}, 8: {"new", "old"}} {
		if got := outdatedClients(members, level); !slices.Equal(got, want) {
			t.Errorf("below level %d: %v", level, got)
		}
	}
}
