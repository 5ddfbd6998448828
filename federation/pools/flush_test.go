package pools

import (
	"slices"
	"strings"
	"testing"

	"consul.internal/gossip"
	"consul.internal/lan"
)

func TestFlushable(t *testing.T) {
	member := func(name string, status gossip.Status) lan.Member {
		return lan.Member{Member: gossip.Member{Name: name, Status: status}}
	}
	able, unable := flushable([]lan.Member{member("live", gossip.StatusAlive), member("dead", gossip.StatusFailed), member("gone", gossip.StatusLeft)})
	if !slices.Equal(able, []string{"live"}) || len(unable) != 1 || !strings.Contains(unable["dead"], "failed") {
		t.Errorf("able: %q; unable: %q", able, unable)
	}
}
