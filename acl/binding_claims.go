package acl

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/filter"
)

// checkClaims refuses two slips in a valid selector. `x not in list.gruops` would match everybody, and `list.groups == x` would
// fail every login. It applies only to people, because methods of type jwt have always accepted such selectors.
func (p *VerifiedIdentity) checkClaims(selector string) error {
	for _, t := range filter.Terms(selector) {
		isCollection := (t.Path[0] == "list" && len(t.Path) <= 2) || slices.Equal(t.Path, []string{"value"})
		switch {
		case t.Contains && len(t.Path) == 1: // it tests whether a claim is present
			t.Path = append(t.Path, *t.Value)
		case isCollection && !t.Contains && t.Value != nil:
			return fmt.Errorf("%s has several items: write %q in %[1]s", strings.Join(t.Path, "."), *t.Value)
		}
		if err := p.requireMapped(t.Path); err != nil {
			return err
		}
	}
	return nil
}

func (p *VerifiedIdentity) requireMapped(path []string) error {
	if len(p.redirectAbsent(path)) < 2 {
		return nil
	}
	_, isValue := p.Value[path[1]]
	_, isList := p.List[path[1]]
	if (path[0] == "value" && !isValue) || (path[0] == "list" && !isList) {
		return fmt.Errorf("the auth method maps no claim to %q: correct the selector, ClaimMappings or ListClaimMappings", path[0]+"."+path[1])
	}
	return nil
}
