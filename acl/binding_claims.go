package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/filter"
)

var (
	// ErrWithheld means that binding rules cannot rely on a claim. The errors below wrap it, and say why.
	ErrWithheld = errors.New("withheld")
	// ErrClaimElsewhere means that a token only points to a claim, as Entra ID's tokens do for more than 200 groups.
	ErrClaimElsewhere = fmt.Errorf("the provider has %w that claim, as Entra ID does above 200 groups: "+
		"let it send only the groups that are assigned to the application, or use app roles", ErrWithheld)
	// ErrUnverifiedEmail means that a claim contains an address that the provider marks as not verified.
	ErrUnverifiedEmail = fmt.Errorf("the provider marks that email address as not verified, so it counts as %w: "+
		"verify the address at the provider, and log in again", ErrWithheld)
)

// UnknownClaimError means that a binding rule reads a claim in VerifiedIdentity.Unknown.
type UnknownClaimError struct {
	Rule, Variable string
	Cause          error
}

func (e *UnknownClaimError) Error() string {
	return fmt.Sprintf("binding rule %s reads %s, but %v", e.Rule, e.Variable, e.Cause)
}

func (e *UnknownClaimError) Unwrap() error { return e.Cause }

// requireKnownSelector returns an UnknownClaimError if the rule's valid selector reads a claim in p.Unknown. A term about all of
// value or list reads each claim in it.
func (b *BindingRule) requireKnownSelector(p *VerifiedIdentity) (err error) {
	if len(p.Unknown) == 0 {
		return nil
	}
	variables := slices.Sorted(maps.Keys(p.Unknown))
	for _, t := range filter.Terms(b.Selector) {
		if t.Contains && len(t.Path) == 1 { // it tests whether a claim is present
			t.Path = append(t.Path, *t.Value)
		}
		for _, variable := range variables {
			kind, name, _ := strings.Cut(variable, ".")
			if t.Path[0] != kind || (len(t.Path) > 1 && t.Path[1] != name) {
				continue
			}
			err = &UnknownClaimError{b.ID, variable, p.Unknown[variable]}
			if !errors.Is(err, ErrWithheld) { // any other cause stops the login, so it goes first
				return err
			}
		}
	}
	return err
}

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
