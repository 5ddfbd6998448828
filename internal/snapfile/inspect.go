package snapfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Tally counts one kind of record.
type Tally struct {
	Name  string
	Sum   int // total size in bytes
	Count int
}

// Inspection summarizes a snapshot. It tallies records by type and, if requested, keys by
// prefix, with the largest totals first.
type Inspection struct {
	Meta        Meta
	Stats       []Tally
	StatsKV     []Tally `json:",omitempty"`
	TotalSize   int
	TotalSizeKV int    `json:",omitempty"`
	Level       uint16 `json:"-"` // see Header
}

// Keys controls how Inspect selects and groups KV entries.
type Keys struct {
	Depth  int    // number of leading slash-separated segments to group by
	Prefix string // count only keys with this prefix
}

// TableZones is the table of DNS zones. A large zone takes several records, which a Summary counts as one.
const TableZones = "dns-zones"

// typeKV is the record type of KV entries.
const typeKV = "KVS"

// recordType returns Consul's type name for a table's records, falling back to the table name.
func recordType(table string) string {
	switch table {
	case "nodes", "services", "checks", "names":
		return "Register"
	case "indexes":
		return "Index"
	case "queries":
		return "PreparedQuery"
	case "coordinates":
		return "CoordinateBatchUpdate"
	case "keys":
		return typeKV
	case "sessions":
		return "Session"
	case "tombstones":
		return "Tombstone"
	}
	return table
}

// read opens an archive, or an extracted state.bin with meta.json in the same directory.
func read(f *os.File) (meta Meta, state io.Reader, done func() error, err error) {
	if filepath.Base(f.Name()) == stateName {
		raw, err := os.ReadFile(filepath.Join(filepath.Dir(f.Name()), metaName))
		if err == nil {
			err = json.Unmarshal(raw, &meta)
		}
		if err != nil {
			return meta, nil, nil, fmt.Errorf("could not read %s, which must be in the directory of %s: %w", metaName, stateName, err)
		}
		if ofConsul(raw) {
			return meta, nil, nil, ErrConsul
		}
		return meta, f, func() error { return nil }, nil
	}
	snap, err := Open(f, "")
	if err != nil {
		return meta, nil, nil, err
	}
	return snap.Meta, snap, snap.Close, nil
}

// Inspect verifies and summarizes the snapshot in f, which is either an archive or an extracted
// state.bin with meta.json in the same directory. If keys is nil, StatsKV is left empty. Each record is passed to the observers.
func Inspect(f *os.File, keys *Keys, observers ...func(Record)) (*Inspection, error) {
	meta, state, done, err := read(f)
	if err != nil {
		return nil, err
	}
	defer func() { _ = done() }() // only closes a temporary file
	in := &Inspection{Meta: meta}
	types, groups := tallies{}, tallies{}
	head, err := Records(state, func(r Record) error {
		for _, observe := range observers {
			observe(r)
		}
		name := recordType(r.Table)
		types.add(name, len(r.Raw))
		if keys == nil || name != typeKV {
			return nil
		}
		var entry struct{ Key string }
		if err := r.Decode(&entry); err != nil {
			return err
		}
		if strings.HasPrefix(entry.Key, keys.Prefix) {
			groups.add(group(entry.Key, keys.Depth), len(r.Raw))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	in.Level = head.Level
	in.Stats, in.TotalSize = types.list()
	in.StatsKV, in.TotalSizeKV = groups.list()
	return in, nil
}

// group truncates key to at most depth slash-separated segments, keeping at least one.
func group(key string, depth int) string {
	parts := strings.Split(key, "/")
	return strings.Join(parts[:min(max(depth, 1), len(parts))], "/")
}

type tallies map[string]*Tally

func (t tallies) add(name string, size int) {
	x := t[name]
	if x == nil {
		x = &Tally{Name: name}
		t[name] = x
	}
	x.Count++
	x.Sum += size
}

// list returns the tallies, the largest first, and their sum.
func (t tallies) list() ([]Tally, int) {
	out, total := []Tally{}, 0
	for _, x := range t {
		out = append(out, *x)
		total += x.Sum
	}
	slices.SortFunc(out, func(x, y Tally) int { return cmp.Or(cmp.Compare(y.Sum, x.Sum), strings.Compare(x.Name, y.Name)) })
	return out, total
}
