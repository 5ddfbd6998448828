package store

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestRequireLevel(t *testing.T) {
	members, current := []raft.Server{{ID: "a"}, {ID: "b"}}, Candidate{ID: "b", Level: 3}
	for name, c := range map[string]struct {
		pool []Candidate
		want bool
	}{
		"all upgraded":              {[]Candidate{current}, true},
		"the pool is still empty":   {nil, false},
		"an older member is down":   {[]Candidate{{ID: "b", Level: 2, Status: "failed"}}, false},
		"an older server will join": {[]Candidate{current, {ID: "c", Level: 2, Status: "alive"}}, false},
		"an older server has gone":  {[]Candidate{current, {ID: "c", Level: 2, Status: "left"}}, true},
	} {
		if err := requireLevel(3, "a", members, c.pool); (err == nil) != c.want {
			t.Errorf("%s: requireLevel = %v, want success: %t", name, err, c.want)
		}
	}
}
