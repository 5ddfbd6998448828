package idtoken

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"consul.internal/acl"
)

const (
	// maxToken is the maximum token size in bytes. Tokens issued by Kubernetes and the major
	// identity providers are under 16 KiB.
	maxToken = 64 << 10
	// maxItems is the maximum length of a list in a claim.
	maxItems = 1000
)

// Validator verifies the tokens of one auth method. It is safe for concurrent use.
type Validator struct {
	cfg    *Config
	fixed  []jose.JSONWebKey
	remote *remote // nil if the keys are configured statically
}

// New returns a Validator for cfg, which must come from ReadConfig.
func New(cfg *Config) (*Validator, error) {
	v := &Validator{cfg: cfg}
	keys, err := cfg.keys()
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		v.fixed = append(v.fixed, jose.JSONWebKey{Key: k})
	}
	if len(v.fixed) == 0 {
		v.remote, err = newRemote(cfg)
	}
	return v, err
}

// Sample returns a placeholder identity with every mapped value set, for validating binding
// rules.
func (v *Validator) Sample() *acl.VerifiedIdentity {
	p := &acl.VerifiedIdentity{Value: map[string]string{}}
	for _, name := range v.cfg.ClaimMappings {
		p.Value[name] = "a"
	}
	return p
}

// Reach fetches any remote keys up front, so that errors surface when the method is configured.
func (v *Validator) Reach(ctx context.Context) error {
	if v.remote == nil {
		return nil
	}
	v.remote.lock <- struct{}{} // does not block: the Validator is not in use yet
	defer func() { <-v.remote.lock }()
	if err := v.remote.fetch(ctx); err != nil {
		return fmt.Errorf("could not get the keys that verify JWTs from the auth method's %s: %w", v.remote.setting(), err)
	}
	if v.cfg.oidc {
		return v.cfg.checkAlgorithms(v.remote.keys.Load())
	}
	return nil
}

// Prove verifies a token and returns the identity it asserts.
func (v *Validator) Prove(ctx context.Context, text string) (*acl.VerifiedIdentity, error) {
	if v.cfg.oidc { // a bare token would skip the nonce and PKCE
		return nil, errors.New(`an auth method of type oidc takes no bearer token: use "consul login -type=oidc" or the web UI`)
	}
	all, err := v.verify(ctx, text)
	if err != nil {
		return nil, err
	}
	return v.mapClaims(all)
}

// verify returns the claims of a valid token.
func (v *Validator) verify(ctx context.Context, text string) (claims, error) {
	switch {
	case text == "":
		return nil, errors.New("missing jwt")
	case len(text) > maxToken:
		return nil, fmt.Errorf("error parsing token: the JWT has %d bytes; the maximum is %d", len(text), maxToken)
	}
	t, err := jwt.ParseSigned(text, v.cfg.algorithms())
	if other, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok && v.cfg.oidc {
		if slices.Contains(algorithms, other.Got) {
			return nil, fmt.Errorf("it is signed with the algorithm %s: add that to JWTSupportedAlgs", other.Got)
		}
		return nil, fmt.Errorf("its algorithm %.20q is not supported: let the provider sign with RS256", other.Got)
	}
	if err != nil {
		return nil, fmt.Errorf("error parsing token: %w", err)
	}
	var known jwt.Claims
	all := map[string]any{}
	if v.remote != nil {
		err = v.remote.claims(ctx, t, &known, &all)
	} else {
		err = tryKeys(t, v.fixed, &known, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("error verifying token: %w", err)
	}
	if err := v.validateClaims(&known); err != nil {
		return nil, fmt.Errorf("error validating claims: %w", err)
	}
	return all, nil
}

// validateClaims checks the issuer, audience and validity period.
func (v *Validator) validateClaims(c *jwt.Claims) error {
	begin, end := c.NotBefore, c.Expiry
	if begin == nil && end == nil && c.IssuedAt == nil {
		return errors.New("the JWT has none of the claims iat, nbf and exp; at least one is needed")
	}
	if end == nil { // give a token without an exp claim a short lifetime
		from := latest(begin, c.IssuedAt)
		end = jwt.NewNumericDate(from.Add(v.cfg.ExpirationLeeway.orDefault(startLeeway)))
	}
	if begin == nil {
		if begin = c.IssuedAt; begin == nil {
			begin = jwt.NewNumericDate(end.Time().Add(-v.cfg.NotBeforeLeeway.orDefault(startLeeway)))
		}
	}
	timed := *c
	timed.NotBefore, timed.Expiry = begin, end
	issuer := v.cfg.BoundIssuer
	if v.cfg.OIDCDiscoveryURL != "" {
		if issuer != "" && issuer != v.cfg.OIDCDiscoveryURL {
			return jwt.ErrInvalidIssuer
		}
		issuer = v.cfg.OIDCDiscoveryURL // discovered keys are valid for this issuer only
	}
	if err := timed.ValidateWithLeeway(jwt.Expected{Issuer: issuer, Time: time.Now()},
		v.cfg.ClockSkewLeeway.orDefault(skewLeeway)); err != nil {
		return err
	}
	switch bound := v.cfg.BoundAudiences; {
	case v.cfg.oidc:
		return v.cfg.validateIDToken(c)
	case len(bound) == 0 && len(c.Audience) > 0:
		// The token may be for another application.
		return errors.New("audience claim found in JWT but no audiences are bound: set BoundAudiences in the auth method")
	case len(bound) > 0 && !slices.ContainsFunc(bound, c.Audience.Contains):
		return errors.New("aud claim does not match any bound audience")
	}
	return nil
}

func latest(a, b *jwt.NumericDate) time.Time {
	switch {
	case a == nil:
		return b.Time()
	case b == nil || a.Time().After(b.Time()):
		return a.Time()
	}
	return b.Time()
}

// mapClaims builds an identity by applying ClaimMappings and ListClaimMappings to the claims.
func (v *Validator) mapClaims(all map[string]any) (*acl.VerifiedIdentity, error) {
	p := &acl.VerifiedIdentity{Value: map[string]string{}, List: map[string][]string{}}
	for claim, name := range v.cfg.ClaimMappings {
		found := claimAt(all, claim)
		if found == nil {
			continue
		}
		text, ok := scalarText(found)
		if !ok {
			return nil, fmt.Errorf(
				"error mapping claims: claim %q must be a string, number or boolean: correct the auth method's ClaimMappings", claim)
		}
		p.Value[name] = text
	}
	for claim, name := range v.cfg.ListClaimMappings {
		found := claimAt(all, claim)
		if found == nil {
			continue
		}
		p.List[name] = nil
		items, ok := found.([]any)
		if !ok {
			items = []any{found} // issuers often encode a one-element list as a bare value
		}
		if len(items) > maxItems {
			return nil, fmt.Errorf(
				"error mapping claims: claim %q has more than %d items: remove it from the auth method's ListClaimMappings",
				claim, maxItems)
		}
		for _, item := range items {
			text, ok := scalarText(item)
			if !ok {
				return nil, fmt.Errorf(
					"error mapping claims: the items of claim %q must be strings, numbers or booleans: "+
						"correct the auth method's ListClaimMappings", claim)
			}
			p.List[name] = append(p.List[name], text)
		}
	}
	p.Unknown = map[string]error{}
	withholdEmails(p, v.cfg.unverifiedEmails(all))
	p.AbsentValues = absentNames(v.cfg.ClaimMappings, p.Value)
	p.AbsentLists = absentNames(v.cfg.ListClaimMappings, p.List)
	for variable, claim := range v.cfg.absent(all) {
		if isWithheld(all, claim) {
			p.Unknown[variable] = acl.ErrClaimElsewhere
		}
	}
	return p, nil
}

// absent returns the mapped claims that all lacks, by their variable in binding rules.
func (c *Config) absent(all claims) map[string]string {
	absent := map[string]string{}
	for prefix, mappings := range map[string]map[string]string{"value.": c.ClaimMappings, "list.": c.ListClaimMappings} {
		for claim, name := range mappings {
			if claimAt(all, claim) == nil {
				absent[prefix+name] = claim
			}
		}
	}
	return absent
}

// isWithheld reports whether a token says that a claim is to be found elsewhere (OpenID Connect Core, section 5.6.2). Entra ID says so
// with hasgroups where a token must fit into a URL.
func isWithheld(all claims, claim string) bool {
	if path, pointer := strings.CutPrefix(claim, "/"); pointer {
		first, _, _ := strings.Cut(path, "/")
		claim = unescapePointer(first)
	}
	hasGroups, _ := scalarText(all["hasgroups"])
	_, listed := all.elsewhere()[claim]
	return listed || (claim == "groups" && hasGroups == "true")
}

func unescapePointer(part string) string {
	return strings.NewReplacer("~1", "/", "~0", "~").Replace(part)
}

// absentNames returns the names that mappings defines but present lacks.
func absentNames[T any](mappings map[string]string, present map[string]T) (names []string) {
	for _, name := range mappings {
		if _, ok := present[name]; !ok {
			names = append(names, name)
		}
	}
	return names
}

// scalarText returns a string, boolean or number as text.
func scalarText(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	}
	return "", false
}

// claimAt returns a claim by its name, or by a JSON pointer (RFC 6901) if the name begins with
// "/".
func claimAt(all map[string]any, claim string) any {
	path, pointer := strings.CutPrefix(claim, "/")
	if !pointer {
		return all[claim]
	}
	var v any = all
	for _, part := range strings.Split(path, "/") {
		part = unescapePointer(part)
		switch in := v.(type) {
		case map[string]any:
			v = in[part]
		case []any:
			i, err := strconv.Atoi(part)
			if err != nil || i < 0 || i >= len(in) {
				return nil
			}
			v = in[i]
		default:
			return nil
		}
	}
	return v
}
