package aclmatrix

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Right is the permission for one kind of access to one resource. The name "*" means
// all names.
type Right struct{ Resource, Access, Name string }

func (r Right) String() string {
	return strings.TrimSpace(r.Resource + ":" + r.Access + " " + r.Name)
}

// covers reports whether r includes want.
func (r Right) covers(want Right) bool {
	return r.Resource == want.Resource && (r.Name == "*" || r.Name == want.Name) &&
		(r.Access == "write" || r.Access == want.Access || (r.Access == "list" && want.Access == "read"))
}

// Alternatives lists the alternative sets of rights that allow an operation. A token needs every right
// in at least one set. An empty list means that the operation is open to everyone.
type Alternatives [][]Right

// ParseAlternatives reads "RESOURCE:ACCESS NAME + ... or ...", or "none".
func ParseAlternatives(text string) (Alternatives, error) {
	if text == "none" {
		return nil, nil
	}
	var alternatives Alternatives
	for set := range strings.SplitSeq(text, " or ") {
		var all []Right
		for one := range strings.SplitSeq(set, "+") {
			what, name, _ := strings.Cut(strings.TrimSpace(one), " ")
			resource, access, ok := strings.Cut(what, ":")
			if !ok || !slices.Contains([]string{"read", "list", "write"}, access) {
				return nil, fmt.Errorf("%q is not RESOURCE:ACCESS NAME", strings.TrimSpace(one))
			}
			all = append(all, Right{resource, access, name})
		}
		alternatives = append(alternatives, all)
	}
	return alternatives, nil
}

// Grant pairs a token's ACL rules with the rights they confer.
type Grant struct {
	Rules  string
	Rights []Right
}

// Suffices reports whether g covers every right in one of w's alternatives, or w is empty.
func (g *Grant) Suffices(w Alternatives) bool {
	return len(w) == 0 || slices.ContainsFunc(w, func(set []Right) bool {
		return !slices.ContainsFunc(set, func(want Right) bool {
			return !slices.ContainsFunc(g.Rights, func(have Right) bool { return have.covers(want) })
		})
	})
}

// One returns a Grant for r, including any rights that r's rule implies.
func One(r Right) Grant {
	switch r.Resource {
	case "acl", "keyring", "operator", "mesh", "peering":
		g := Grant{fmt.Sprintf("%s = %q\n", r.Resource, r.Access), []Right{r}}
		if r.Resource == "operator" { // mesh and peering fall back to the operator rule
			g.Rights = append(g.Rights, Right{"mesh", r.Access, ""}, Right{"peering", r.Access, ""})
		}
		return g
	case "intention":
		// Intention access is set inside a service rule, which must also have a service policy.
		g := One(Right{"service", "read", r.Name})
		g.Rules = strings.Replace(g.Rules, "}", fmt.Sprintf(" intentions = %q }", r.Access), 1)
		g.Rights = append(g.Rights, r)
		return g
	}
	head := fmt.Sprintf("%s %q", r.Resource, r.Name)
	if r.Name == "*" {
		head = r.Resource + `_prefix ""`
	}
	if r.Name == "*" && r.Resource == "dns_zone" { // its rules cover the names below theirs
		head = `dns_zone ""`
	}
	g := Grant{fmt.Sprintf("%s { policy = %q }\n", head, r.Access), []Right{r}}
	if r.Resource == "service" {
		g.Rights = append(g.Rights, Right{"intention", "read", r.Name})
	}
	return g
}

// Both returns a Grant that combines all the given rights.
func Both(rights []Right) (sum Grant) {
	for _, r := range rights {
		g := One(r)
		sum.Rules, sum.Rights = sum.Rules+g.Rules, append(sum.Rights, g.Rights...)
	}
	return sum
}

// Every returns all rights to test. For each named resource it covers names[resource], one
// unrelated name and the wildcard.
func Every(names map[string][]string) (all []Right) {
	for _, access := range []string{"read", "write"} {
		for _, whole := range []string{"acl", "keyring", "operator", "mesh", "peering"} {
			all = append(all, Right{whole, access, ""})
		}
		for _, resource := range []string{"agent", "dns_zone", "event", "intention", "key", "node", "query", "service", "session"} {
			for _, name := range slices.Concat(names[resource], []string{"elsewhere", "*"}) {
				all = append(all, Right{resource, access, name})
			}
		}
	}
	for _, name := range slices.Concat(names["key"], []string{"*"}) {
		all = append(all, Right{"key", "list", name})
	}
	return all
}

// Grants returns a Grant for each right in Every(names) and for each alternative in alternatives that
// requires several rights. The order result holds the map's keys, sorted.
func Grants(names map[string][]string, alternatives []Alternatives) (order []string, grants map[string]Grant) {
	grants = map[string]Grant{}
	for _, r := range Every(names) {
		grants[r.String()] = One(r)
	}
	for _, w := range alternatives {
		for _, set := range w {
			if len(set) > 1 {
				grants[fmt.Sprint(set)] = Both(set)
			}
		}
	}
	return slices.Sorted(maps.Keys(grants)), grants
}
