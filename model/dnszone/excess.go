package dnszone

import (
	"fmt"
	"iter"
)

// This file finds names that exceed BIND's default limits for transfers. Such names are allowed, because other secondaries accept
// them.

// BINDLimit is the default of max-records-per-type and of max-types-per-name, since BIND 9.18.28.
const BINDLimit = 100

// Excess is a name with more than BINDLimit record types, or with more than BINDLimit records of one type.
type Excess struct {
	Key       // without a type if the name has too many types
	Count int // of records or types
}

func (e Excess) String() string {
	what := fmt.Sprintf("%s has %d records", e.Key, e.Count)
	if e.Type == 0 {
		what = fmt.Sprintf("%s has %d record types", Display(e.Name), e.Count)
	}
	return fmt.Sprintf("%s, and by default a BIND secondary rejects the whole zone for more than %d", what, BINDLimit)
}

// Excesses returns the sets and names that exceed BINDLimit. It counts only Transferable sets. If sets yields any set of a name, it
// must yield all sets of that name.
func Excesses(sets iter.Seq[*Set], domain string) (all []Excess) {
	types := map[string]int{}
	var crowded []string
	for s := range sets {
		if !s.Transferable(domain) {
			continue
		}
		if len(s.Data) > BINDLimit {
			all = append(all, Excess{s.Key(), len(s.Data)})
		}
		if types[s.Name]++; types[s.Name] == BINDLimit+1 {
			crowded = append(crowded, s.Name)
		}
	}
	for _, name := range crowded {
		all = append(all, Excess{Key{Name: name}, types[name]})
	}
	return all
}
