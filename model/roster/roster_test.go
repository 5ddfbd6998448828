package roster

import (
	"slices"
	"testing"
)

// sources is the number of lists in Facts, and waits the number of fields in Waits.
const sources, waits = 5, 4

// factsOf puts "a" and "b" into the lists that the bits of their arguments select.
func factsOf(a, b, waiting int) Facts {
	f := Facts{Own: "own", Waits: Waits{waiting&1 != 0, waiting&2 != 0, waiting&4 != 0, waiting&8 != 0}}
	for i, list := range [sources]*[]string{&f.Pool, &f.Saved, &f.Followed, &f.Enrolled, &f.Forgotten} {
		if b&(1<<i) != 0 {
			*list = append(*list, "b")
		}
		if a&(1<<i) != 0 {
			*list = append(*list, "a")
		}
	}
	return f
}

func TestEveryCombination(t *testing.T) {
	for n := range 1 << (2*sources + waits) {
		a, b, waiting := n%(1<<sources), n>>sources%(1<<sources), n>>(2*sources)
		f := factsOf(a, b, waiting)
		l := f.List()
		got := l.Decide("a")
		heard := slices.Contains(slices.Concat(f.Pool, f.Saved, f.Followed), "a")
		enrolled := slices.Contains(f.Enrolled, "a") && !slices.Contains(f.Forgotten, "a")
		for rule, holds := range map[string]bool{
			"the own datacenter exists and comes first":  l.Decide("own") == Exists && l.All()[0] == "own",
			"a datacenter exists if it was heard of":     (got == Exists) == heard,
			"only an enrolled site is missing":           (got == Missing) == (enrolled && !heard),
			"a denial needs a complete list":             (got == Absent) == (!heard && !enrolled && waiting == 0),
			"only a wait protects a mistyped name":       (l.Decide("typo") == Absent) == (waiting == 0),
			"another datacenter changes nothing":         got == factsOf(a, 0, waiting).List().Decide("a"),
			"failover tries each datacenter that exists": slices.Contains(l.All(), "a") == (heard || enrolled),
			"no datacenter is listed twice":              len(slices.Compact(slices.Sorted(slices.Values(l.All())))) == len(l.All()),
			"a client agent agrees with its server": l.Equal(
				Facts{Own: f.Own, Pool: l.Known, Enrolled: l.Missing, Waits: Waits{Servers: l.Partial}}.List()),
		} {
			if !holds {
				t.Fatalf("%+v gives %+v, which breaks the rule: %s", f, l, rule)
			}
		}
	}
}
