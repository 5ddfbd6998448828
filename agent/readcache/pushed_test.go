package readcache

import "testing"

func TestSightingConfirms(t *testing.T) {
	here := source{session: 1, cluster: "a"}
	for name, c := range map[string]struct {
		reply entry
		want  bool
	}{
		"the reply has the last change":       {entry{source: here, index: 10, applied: 10}, true},
		"it omits checks, which have changed": {entry{source: here, index: 5, applied: 12}, true},
		"its server has lagged":               {entry{source: here, index: 5, applied: 9}, false},
		"its server does not say":             {entry{source: here, index: 10}, false},
		"it has a change that may be undone":  {entry{source: here, index: 11, applied: 11}, false},
		"it is from before the session":       {entry{source: source{session: 2, cluster: "a"}, index: 10, applied: 10}, false},
		"it is from another cluster":          {entry{source: source{session: 1, cluster: "b"}, index: 10, applied: 10}, false},
	} {
		if got := (sighting{source: here, changed: 10}).confirms(&c.reply); got != c.want {
			t.Errorf("%s: confirms = %t, want %t", name, got, c.want)
		}
	}
}
