package acl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// ErrOtherIssuer means that a browser may have been sent back by another provider (RFC 9700, section 4.4).
var ErrOtherIssuer = errors.New("the browser has returned from another issuer than that of the auth method")

// Issuer is the OpenID provider from which a browser must return.
type Issuer struct {
	URL  string
	Sent bool // the provider announces that its redirects have the parameter iss (RFC 9207)
}

// Matches reports whether a redirect with this parameter iss may come from i.
func (i Issuer) Matches(iss string) bool {
	return i.URL == "" || iss == i.URL || (iss == "" && !i.Sent)
}

// Refusal returns the error for a redirect that has the parameter error. Only the provider's own text is shown (RFC 9207, section 2.4).
func (i Issuer) Refusal(redirect url.Values) error {
	iss, code := redirect.Get("iss"), redirect.Get("error")
	switch {
	case i.Matches(iss):
		return fmt.Errorf("the provider has answered %.100q: %.300q%s", code, redirect.Get("error_description"), adviceFor(code, redirect.Get("error_description")))
	case iss == "":
		return fmt.Errorf("the browser has returned with the error %.40q, but without the parameter iss, so it may come from another issuer", code)
	}
	return ErrOtherIssuer
}

// unknownScope is the number by which Entra ID refuses a scope, under another error code.
const unknownScope = "AADSTS650053"

func adviceFor(code, description string) string {
	if code == "invalid_scope" || strings.HasPrefix(description, unknownScope) {
		return "; remove the scopes that it does not know from OIDCScopes"
	}
	return ""
}
