package dnszone_test

import (
	"testing"
	"time"

	"consul.internal/model/dnszone"
)

func TestJump(t *testing.T) {
	const changed, dated = 1_900_000_000, 2026122701
	for name, c := range map[string]struct {
		serial   uint32
		after    int64
		replaced dnszone.Mark
		want     uint32
	}{
		"an hour later":          {dated, 3600, dnszone.Mark{}, dated + 1_003_600},
		"with a slow clock":      {dated, -3600, dnszone.Mark{}, dated + 1_000_000},
		"at most":                {dated, 1 << 32, dnszone.Mark{}, dated + 1<<30},
		"round, and past 0":      {1<<32 - 1_000_000, 0, dnszone.Mark{}, 1},
		"over a later version":   {dated, 0, dnszone.Mark{Serial: dated + 5_000_000, Changed: changed}, dated + 6_000_000},
		"over an earlier one":    {dated, 0, dnszone.Mark{Serial: dated - 5, Changed: changed}, dated + 1_000_000},
		"over one half way back": {1 << 31, 0, dnszone.Mark{Serial: 500_000, Changed: changed}, 1_500_000},
	} {
		z := &dnszone.Zone{Head: dnszone.Head{Name: "z.", Serial: c.serial, Changed: changed}}
		if got := z.JumpPatch(1, time.Unix(changed+c.after, 0), c.replaced).Head.Serial; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
	old := dnszone.Mark{Serial: dated} // as release 0.3.0 has stored it
	if first, second := old.Jumped(time.Unix(changed, 0)), old.Jumped(time.Unix(changed+60, 0)); second != first+60 {
		t.Errorf("without a time, two restores get %d and %d", first, second)
	}
}
