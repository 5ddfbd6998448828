package pools

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"consul.internal/gossip"
	"consul.internal/lan"
)

func TestFlushable(t *testing.T) {
	member := func(name string, status gossip.Status, pings, build string) lan.Member {
		return lan.Member{Member: gossip.Member{Name: name, Status: status, Tags: map[string]string{lan.TagPings: pings, "build": build}}}
	}
	able, unable := flushable([]lan.Member{
		member("new", gossip.StatusAlive, "1", "1.21.0+0.4.0:a"), member("three", gossip.StatusAlive, "1", "1.21.0+0.3.0:a"),
		member("two", gossip.StatusAlive, "", "1.21.0-dev:a"), member("dead", gossip.StatusFailed, "1", "1.21.0+0.4.0:a"),
		member("gone", gossip.StatusLeft, "1", "1.21.0+0.4.0:a"),
	})
	if !slices.Equal(able, []string{"new"}) || !slices.Equal(slices.Sorted(maps.Keys(unable)), []string{"dead", "three", "two"}) ||
		!strings.Contains(unable["three"], "0.4.0") || !strings.Contains(unable["dead"], "failed") {
		t.Errorf("able: %q; unable: %q", able, unable)
	}
}
