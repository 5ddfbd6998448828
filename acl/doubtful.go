package acl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/warning"
)

// Doubtful returns a warning for each rule whose name is valid, but probably does not match what its author means.
func (r *Rules) Doubtful() (list warning.List) {
	for res := range resources {
		if res == Intention { // these rules have the names of the service rules
			continue
		}
		for _, prefix := range []bool{false, true} {
			rules := r.names[res].exact
			if prefix {
				rules = r.names[res].prefix
			}
			for _, name := range slices.Sorted(maps.Keys(rules)) {
				if why, meant := doubt(res, prefix, name, rules[name]); why != "" {
					list.Addf("%s %.64q %s; you may mean %s", res.keyword(prefix), name, why, meant)
				}
			}
		}
	}
	return list
}

// doubt returns why a rule is doubtful and the rule that was probably meant, or two empty strings.
func doubt(res Resource, prefix bool, name string, a Access) (why, meant string) {
	rule := func(prefix bool, name string) string {
		if res == Key {
			name = strings.TrimLeft(name, "/")
		}
		return fmt.Sprintf("%s %.64q", res.keyword(prefix), name)
	}
	before, _, star := strings.Cut(name, "*")
	switch {
	case res == DNSZone: // addZone has checked the name
	case star:
		return `matches only a literal "*", because rules have no wildcards`, rule(true, before)
	case res == Key && strings.HasPrefix(name, "/"):
		return "matches only keys that begin with a slash, which commands and clients remove", rule(prefix, name)
	case res == Key && !prefix && a == Deny && strings.HasSuffix(name, "/"):
		return "denies only this one key, and not the keys below it", rule(true, name)
	}
	return "", ""
}
