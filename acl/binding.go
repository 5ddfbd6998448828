package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/filter"
)

// VerifiedIdentity is a client identity that an auth method has verified: either the mapped claims of a
// JWT or a Kubernetes service account.
type VerifiedIdentity struct {
	Value map[string]string
	List  map[string][]string
	// AbsentValues and AbsentLists list the mapped claims that the JWT lacks. Absent claims are not in Value or List. Comparisons
	// and bind names treat them as empty.
	AbsentValues, AbsentLists []string
	// Unknown has the absent claims that the client may have all the same, by their variable, such as list.groups. The value wraps
	// ErrWithheld, or is the reason why the claim could not be read. A rule that reads such a claim grants nothing.
	Unknown map[string]error

	ServiceAccount *ServiceAccount // set only by kubernetes auth methods
	Person         string          // set only by oidc auth methods
}

// ServiceAccount is a Kubernetes service account.
type ServiceAccount struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"` // overridden by the service-name annotation, if present
	UID       string `json:"uid"`
}

// Binding rule selectors are evaluated against these types.
type (
	claims struct {
		Value map[string]string   `json:"value"`
		List  map[string][]string `json:"list"`
	}
	// claimsOrEmpty is the claims type plus the fields NoValue and NoList, which are always empty. A selector compares these fields
	// in place of the claims that a JWT lacks.
	claimsOrEmpty struct {
		Value   map[string]string   `json:"value"`
		List    map[string][]string `json:"list"`
		NoValue string
		NoList  []string
	}
	account struct {
		ServiceAccount *ServiceAccount `json:"serviceaccount"`
	}
)

// selector compiles a binding rule's selector and returns a function that evaluates it against p.
func (p *VerifiedIdentity) selector(text string) (match func() (bool, error), err error) {
	if p.ServiceAccount != nil {
		f, err := filter.New[account](text)
		return func() (bool, error) { return f.Match(account{p.ServiceAccount}) }, err
	}
	if _, err := filter.New[claims](text); err != nil { // a selector must not name NoValue or NoList itself
		return nil, err
	}
	if p.Person != "" {
		if err := p.checkClaims(text); err != nil {
			return nil, err
		}
	}
	f, err := filter.NewRedirected[claimsOrEmpty](text, p.redirectAbsent)
	return func() (bool, error) { return f.Match(claimsOrEmpty{Value: p.Value, List: p.List}) }, err
}

// redirectAbsent maps the selector path of a claim that the JWT lacks to the empty field NoValue or NoList. Without the mapping,
// value.x != "" would match a JWT without x, because a missing map key differs from every string.
func (p *VerifiedIdentity) redirectAbsent(path []string) []string {
	switch {
	case len(path) != 2:
	case path[0] == "value" && slices.Contains(p.AbsentValues, path[1]):
		return []string{"NoValue"}
	case path[0] == "list" && slices.Contains(p.AbsentLists, path[1]):
		return []string{"NoList"}
	}
	return path
}

// variable returns the value of a binding rule variable, such as value.NAME.
func (p *VerifiedIdentity) variable(name string) (v string, known bool) {
	if a := p.ServiceAccount; a != nil {
		v, known = map[string]string{
			"serviceaccount.namespace": a.Namespace, "serviceaccount.name": a.Name, "serviceaccount.uid": a.UID,
		}[name]
		return v, known
	}
	if name, known = strings.CutPrefix(name, "value."); known {
		v, known = p.Value[name]
		known = known || slices.Contains(p.AbsentValues, name)
	}
	return v, known
}

// maxBindName is the maximum length of BindName before interpolation. The interpolated name is
// validated according to BindType.
const maxBindName = 1024

// Validate checks the rule against sample, an identity with every field that the rule's auth
// method can provide.
func (b *BindingRule) Validate(sample *VerifiedIdentity) error {
	if err := b.names(sample); err != nil {
		return fmt.Errorf("Invalid Binding Rule: invalid BindName or BindVars: %w", err)
	}
	if _, err := sample.selector(b.Selector); err != nil {
		return fmt.Errorf("invalid Binding Rule: Selector is invalid: %w", err)
	}
	return nil
}

func (b *BindingRule) names(sample *VerifiedIdentity) error {
	if b.BindName == "" {
		return fmt.Errorf("BindName cannot be empty: give the name of the service, node, role or policy that the binding rule grants")
	}
	name, err := b.interpolate(b.BindName, sample)
	if err != nil {
		return err
	}
	switch b.BindType {
	case BindService:
		err = (&ServiceIdentity{ServiceName: name}).Validate()
	case BindNode:
		err = (&NodeIdentity{NodeName: name, Datacenter: "a"}).Validate()
	case BindRole, BindPolicy:
	case BindTemplated:
		t := &TemplatedPolicy{TemplateName: name}
		if t.TemplateVariables, err = b.vars(sample); err == nil {
			err = t.Validate()
		}
	default:
		return fmt.Errorf("invalid Binding Rule: unknown BindType %q", b.BindType)
	}
	if b.BindVars != nil && b.BindVars.Name != "" && b.BindType != BindTemplated {
		return fmt.Errorf("BindVars can be set only with the BindType %q, not with %q", BindTemplated, b.BindType)
	}
	return err
}

func (b *BindingRule) vars(p *VerifiedIdentity) (*TemplateVariables, error) {
	if b.BindVars == nil || b.BindVars.Name == "" {
		return nil, nil
	}
	name, err := b.interpolate(b.BindVars.Name, p)
	return &TemplateVariables{Name: name}, err
}

// Bind adds the rule's grants to t if the rule's selector matches p. Policies and roles are
// added by name; the caller looks up their IDs. If the outcome depends on a claim in p.Unknown, Bind adds
// nothing, and returns an error that wraps the claim's.
func (b *BindingRule) Bind(t *Token, p *VerifiedIdentity, datacenter string) error {
	match, err := p.selector(b.Selector)
	if err != nil {
		return fmt.Errorf("binding rule %s: Selector is invalid: %w", b.ID, err)
	}
	if err := b.requireKnownSelector(p); err != nil {
		return err
	}
	fits, err := match()
	if err != nil {
		return fmt.Errorf("binding rule %s has a Selector that fails: %w", b.ID, err)
	}
	if !fits {
		return nil
	}
	name, err := b.interpolate(b.BindName, p)
	if err == nil {
		err = b.grant(t, name, p, datacenter)
	}
	if unknown, ok := errors.AsType[*UnknownClaimError](err); ok {
		return unknown
	}
	if err != nil {
		return fmt.Errorf("computed %q bind name for bind target is invalid: %q: %w", b.BindType, name, err)
	}
	return nil
}

func (b *BindingRule) grant(t *Token, name string, p *VerifiedIdentity, datacenter string) error {
	switch b.BindType {
	case BindService:
		s := ServiceIdentity{ServiceName: name}
		if !slices.ContainsFunc(t.ServiceIdentities, func(o ServiceIdentity) bool { return o.ServiceName == name }) {
			t.ServiceIdentities = append(t.ServiceIdentities, s)
		}
		return s.Validate()
	case BindNode:
		n := NodeIdentity{NodeName: name, Datacenter: datacenter}
		if !slices.Contains(t.NodeIdentities, n) {
			t.NodeIdentities = append(t.NodeIdentities, n)
		}
		return n.Validate()
	case BindRole:
		t.Roles = append(t.Roles, Link{Name: name})
	case BindPolicy:
		t.Policies = append(t.Policies, Link{Name: name})
	case BindTemplated:
		vars, err := b.vars(p)
		if err != nil {
			return err
		}
		g := TemplatedPolicy{TemplateName: name, TemplateVariables: vars}
		if err := g.Validate(); err != nil {
			return err
		}
		template, _ := FindTemplate(name)
		g.TemplateID = template.ID
		same := func(o TemplatedPolicy) bool {
			return o.TemplateName == name && (o.TemplateVariables == nil) == (vars == nil) && (vars == nil || *o.TemplateVariables == *vars)
		}
		if !slices.ContainsFunc(t.TemplatedPolicies, same) {
			t.TemplatedPolicies = append(t.TemplatedPolicies, g)
		}
	default:
		return fmt.Errorf("binding rule %s has the unknown BindType %q: use service, node, role, policy or templated-policy",
			b.ID, b.BindType)
	}
	return nil
}

// interpolate expands variables such as ${value.NAME} and ${serviceaccount.name} in text.
// The escape sequence "$${" yields a literal "${".
func (b *BindingRule) interpolate(text string, p *VerifiedIdentity) (string, error) {
	if len(text) > maxBindName {
		return "", fmt.Errorf("BindName or BindVars.Name is longer than %d bytes in the binding rule: shorten it", maxBindName)
	}
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(text, "${")
		if !found {
			out.WriteString(text)
			return out.String(), nil
		}
		if plain, escaped := strings.CutSuffix(before, "$"); escaped {
			out.WriteString(plain + "${")
			text = rest
			continue
		}
		inside, after, closed := strings.Cut(rest, "}")
		if !closed {
			return "", fmt.Errorf("the variable %q in BindName or BindVars has no closing }", "${"+rest)
		}
		variable := strings.TrimSpace(inside)
		v, known := p.variable(variable)
		if !known {
			return "", fmt.Errorf("unknown variable ${%s} in BindName or BindVars: the auth method does not provide it", inside)
		}
		if cause := p.Unknown[variable]; cause != nil {
			return "", &UnknownClaimError{b.ID, variable, cause}
		}
		if b.BindType != BindRole && b.BindType != BindPolicy { // the names of identities have no capitals
			v = strings.Map(lowerASCII, v)
		}
		out.WriteString(before + v)
		text = after
	}
}

// lowerASCII folds only A to Z. Unicode would turn the Kelvin sign into k, and so give a client another's identity.
func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r - 'A' + 'a'
	}
	return r
}
