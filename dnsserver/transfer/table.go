package transfer

import (
	"hash/maphash"
	"iter"
	"maps"
)

// shards is the number of shards in a table. A change copies one shard, which is about 200
// names in a zone of 200,000.
const shards = 1024

// table maps names to record sets. Its shards are copied on write, which makes snapshots cheap.
type table struct {
	seed  maphash.Seed
	parts [shards]map[string]*recordSet
	owned [shards]bool // not shared with a snapshot
}

func newTable() *table { return &table{seed: maphash.MakeSeed()} }

func (t *table) at(key string) int { return int(maphash.String(t.seed, key) % shards) }

func (t *table) get(key string) *recordSet { return t.parts[t.at(key)][key] }

// set stores a record set, or removes it if b is nil.
func (t *table) set(key string, b *recordSet) {
	i := t.at(key)
	if !t.owned[i] {
		t.parts[i] = maps.Clone(t.parts[i])
		t.owned[i] = true
	}
	if b == nil {
		delete(t.parts[i], key)
		return
	}
	if t.parts[i] == nil {
		t.parts[i] = map[string]*recordSet{}
	}
	t.parts[i][key] = b
}

// snapshot is an immutable copy of a table.
type snapshot [shards]map[string]*recordSet

func (t *table) snapshot() *snapshot {
	f := snapshot(t.parts)
	t.owned = [shards]bool{}
	return &f
}

// all returns all records with their kinds.
func (f *snapshot) all() iter.Seq2[kind, record] {
	return func(yield func(kind, record) bool) {
		for _, part := range f {
			for key, b := range part {
				for _, r := range b.records {
					if !yield(kind(key[0]), r) {
						return
					}
				}
			}
		}
	}
}
