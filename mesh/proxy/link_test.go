package proxy

import (
	"testing"
	"time"
)

func TestVanished(t *testing.T) {
	for name, c := range map[string]struct {
		silences []time.Duration // in seconds, at inspections that are 5s apart
		want     bool
	}{
		"silent since just before an inspection": {[]time.Duration{0, 4, 9}, true},
		"silent since just after one":            {[]time.Duration{3, 8, 13}, true},
		"one packet in flight after a pause":     {[]time.Duration{0, 120, 0, 120}, false},
		"a lossy path":                           {[]time.Duration{4, 3, 8, 2, 7}, false},
	} {
		var l link
		for i, silence := range c.silences {
			got := l.vanished(time.Unix(int64(5*i), 0), silence*time.Second)
			if got != (c.want && i == len(c.silences)-1) {
				t.Errorf("%s: vanished is %v at inspection %d", name, got, i)
			}
		}
	}
}
