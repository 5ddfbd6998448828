package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

// Comparison shows the effect of a change, or of undoing it.
type Comparison struct {
	Entry
	Differences []Difference
	Omitted     int `json:",omitempty"` // record sets that Differences leaves out
	// Notes lists what an undo does not restore.
	Notes []string `json:",omitempty"`
}

// Difference holds the old and the new value of a field or a record set, as lines of text.
type Difference struct {
	Field         string
	Before, After []string `json:",omitempty"`
	Owner         string   `json:",omitempty"` // of a record set
}

// Compare returns the differences between two versions of e's object.
func Compare(e Entry, before, after Version) Comparison {
	const maxDifferences, maxBytes = 200, 256 << 10
	c := Comparison{Entry: e, Differences: fieldDifferences(before, after)}
	sets := map[string][2]*dnszone.Set{}
	for key, pair := range pairs(before, after) {
		sets[key.String()] = pair
	}
	size := 0
	lines := func(s *dnszone.Set) (out []string) {
		if s == nil {
			return nil
		}
		size += s.Size()
		for _, text := range s.Texts() {
			out = append(out, fmt.Sprintf("%s (TTL %d)", text, s.TTL))
		}
		return out
	}
	for _, key := range slices.Sorted(maps.Keys(sets)) {
		if len(c.Differences) >= maxDifferences || size > maxBytes {
			c.Omitted++
			continue
		}
		before, after := sets[key][0], sets[key][1]
		c.Differences = append(c.Differences, Difference{key, lines(before), lines(after), dnszone.Display(cmp.Or(before, after).Name)})
	}
	return c
}

// pairs returns the old and new version of each record set. A version is nil if the set does not exist in it.
func pairs(before, after Version) map[dnszone.Key][2]*dnszone.Set {
	sets := map[dnszone.Key][2]*dnszone.Set{}
	for side, v := range []Version{before, after} {
		for _, s := range v.Sets {
			pair := sets[s.Key()]
			pair[side] = s
			sets[s.Key()] = pair
		}
	}
	return sets
}

// fieldDifferences compares the top-level fields of two versions.
func fieldDifferences(before, after Version) []Difference {
	var old, now map[string]json.RawMessage
	_, _ = json.Unmarshal(before.JSON, &old), json.Unmarshal(after.JSON, &now) // an empty version has no fields
	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	slices.Sort(names)
	all := []Difference{}
	for _, name := range slices.Compact(names) {
		d := Difference{Field: name, Before: linesOf(old[name]), After: linesOf(now[name])}
		if name != "CreateIndex" && name != "ModifyIndex" && !slices.Equal(d.Before, d.After) {
			all = append(all, d)
		}
	}
	return all
}

// linesOf returns the lines of a string, or a line for each element of a list. It returns nil for a value that is not set.
func linesOf(value json.RawMessage) (lines []string) {
	var text string
	var list []json.RawMessage
	switch {
	case slices.Contains([]string{"", "null", `""`, "{}"}, string(value)):
	case json.Unmarshal(value, &text) == nil:
		const most = 10_000 // a message cannot carry a list of any length
		lines = strings.SplitN(strings.TrimSuffix(text, "\n"), "\n", most)
	case json.Unmarshal(value, &list) == nil && len(list) > 0:
		for _, element := range list {
			lines = append(lines, string(element))
		}
	default:
		lines = []string{string(value)}
	}
	return lines
}

// Names returns the names whose answers the change may concern, as "consul lookups" accepts them.
func (c *Comparison) Names() []string {
	switch {
	case c.Kind == Record, c.Kind == Zone:
		return Owners(c.Differences)
	case c.Kind == Query:
		return []string{cmp.Or(c.Name, c.Object) + ".query"}
	case c.Kind == Config && c.Name != catalog.AllServices && (c.Object == configentry.KindServiceResolver || c.Object == configentry.KindTrafficPolicy):
		return []string{c.Name}
	}
	return nil
}

// Owners returns the names of the record sets among some differences.
func Owners(differences []Difference) (names []string) {
	for _, d := range differences {
		if d.Owner != "" && !slices.Contains(names, d.Owner) {
			names = append(names, d.Owner)
		}
	}
	return names
}
