package pools

import (
	"testing"

	"consul.internal/gossip"
	"consul.internal/lan"
)

func TestFindOldClients(t *testing.T) {
	for build, want := range map[string]bool{"1.21.0-dev": true, "1.21.0+0.3.0": true, "1.21.0+0.4.0": false, "1.21.0+0.5.0": false} {
		m := gossip.Member{Name: "Old", Status: gossip.StatusAlive, Tags: map[string]string{"build": build}}
		if got := findOldClients([]lan.Member{{Member: m}})["old"]; got != want {
			t.Errorf("a client agent of %s is refused: got %t, want %t", build, got, want)
		}
	}
}
