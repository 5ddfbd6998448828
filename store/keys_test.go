package store

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/kv"
)

func TestDeletionsBefore(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var keys []string
		for range 60 {
			key := "t"
			for range random.IntN(5) {
				key += []string{"a", "b", "/", "\x00", "é", "è"}[random.IntN(6)]
			}
			keys = append(keys, key)
		}
		slices.Sort(keys)
		keys = slices.Compact(keys)
		limit := 1 + random.IntN(len(keys)-1)
		ops := deletionsBefore(keys[:limit], keys[limit])
		for i, key := range append(keys, "s", "u") {
			deleted := slices.ContainsFunc(ops, func(op kv.Op) bool {
				return key == op.KV.Key || (op.KV.Verb == kv.DeleteTree && strings.HasPrefix(key, op.KV.Key))
			})
			if deleted != (i < limit) {
				t.Fatalf("the batch %q before %q deletes %q: %v", keys[:limit], keys[limit], key, deleted)
			}
		}
	}
	if ops := deletionsBefore([]string{"a/1", "a/2", "b/1"}, "b/2"); len(ops) != 2 {
		t.Errorf("got %d operations, want the trees a and b/1", len(ops))
	}
}
