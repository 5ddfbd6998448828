package idtoken

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/go-jose/go-jose/v4/jwt"
)

// claims is the JSON object in a token.
type claims map[string]any

func (c claims) text(name string) string {
	text, _ := c[name].(string) // "" for any other type
	return text
}

// elsewhere returns the claims that the provider has put elsewhere, with the name of each source.
func (c claims) elsewhere() map[string]any {
	names, _ := c[claimNames].(map[string]any) // nil for any other type
	return names
}

const claimNames = "_claim_names"

// validateIDToken makes the checks of OpenID Connect Core, section 3.1.3.7, that the type jwt does not make.
func (c *Config) validateIDToken(t *jwt.Claims) error {
	untrusted := func(audience string) bool {
		return audience != c.OIDCClientID && !slices.Contains(c.BoundAudiences, audience)
	}
	switch {
	case t.Expiry == nil || t.IssuedAt == nil || t.Subject == "":
		return errors.New("it lacks one of the claims exp, iat and sub")
	case !t.Audience.Contains(c.OIDCClientID):
		return fmt.Errorf("its audience %.100q does not include OIDCClientID", t.Audience)
	case slices.ContainsFunc(t.Audience, untrusted):
		return fmt.Errorf("it has the further audience %.100q: add that to BoundAudiences if you trust it",
			slices.DeleteFunc(slices.Clone(t.Audience), func(a string) bool { return !untrusted(a) }))
	case len(c.BoundAudiences) > 0 && !slices.ContainsFunc(c.BoundAudiences, t.Audience.Contains):
		return fmt.Errorf("its audience %.100q includes none of BoundAudiences", t.Audience)
	}
	return nil
}

// validateLogin checks that a valid token belongs to this login.
func (c *Client) validateLogin(all claims, a Attempt) error {
	switch {
	case all.text("nonce") != a.Nonce:
		return errors.New("its nonce is not that of this login")
	case all["azp"] != nil && all.text("azp") != c.cfg.OIDCClientID:
		return fmt.Errorf("its authorized party (azp) is %.100q, not OIDCClientID", all.text("azp"))
	case len(c.cfg.OIDCACRValues) > 0 && !slices.Contains(c.cfg.OIDCACRValues, all.text("acr")):
		return fmt.Errorf("its claim acr is %.100q, not one of OIDCACRValues", all.text("acr"))
	}
	return nil
}

// addUserInfo adds the claims that the ID token lacks. A provider may keep all but sub out of the token (OpenID Connect Core, section 5.4).
// If the endpoint is unavailable, it returns the reason as unread, because only the binding rules decide whether that matters.
func (c *Client) addUserInfo(ctx context.Context, all claims, endpoint, accessToken string) (unread, _ error) {
	complete := len(c.cfg.absent(all)) == 0 && all.text("email") != "" && !c.cfg.mapsUnmarkedEmail(all)
	if endpoint == "" || complete {
		return nil, nil
	}
	failed := func(err error) error {
		return fmt.Errorf("%w: could not read the claims at its userinfo_endpoint: %w", ErrProvider, err)
	}
	more, err := c.userInfo(ctx, endpoint, accessToken)
	switch {
	case err != nil:
		return failed(err), nil
	case more.text("sub") != all.text("sub"): // section 5.3.2
		return nil, failed(errors.New("they belong to another subject than the ID token"))
	case all["email"] == nil:
		if more["email_verified"] != nil || isVerified(all["email_verified"]) {
			delete(all, "email_verified") // only the source of an address can confirm it
		}
	case !strings.EqualFold(all.text("email"), more.text("email")):
		delete(more, "email_verified")
	}
	elsewhere := map[string]any{}
	maps.Copy(elsewhere, all.elsewhere())
	maps.Copy(elsewhere, more.elsewhere())
	for name, value := range more {
		if all[name] == nil {
			all[name] = value
		}
	}
	if len(elsewhere) > 0 {
		all[claimNames] = elsewhere
	}
	return nil, nil
}

func (c *Client) userInfo(ctx context.Context, endpoint, accessToken string) (more claims, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+accessToken)
	resp, err := c.direct.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it has returned the status %d", resp.StatusCode)
	}
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/jwt") {
		return nil, errors.New("they are signed or encrypted, which is not supported: let the provider send this client plain JSON")
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxDocument)).Decode(&more)
	return more, err
}

// person returns the name under which a login's changes appear. People can often choose their other names themselves, so those are
// followed by the subject. They are cut so that the history still shows the subject.
func (c claims) person() string {
	const longest, longestChosen = 255, 34
	chosen := cmp.Or(c.text("preferred_username"), c.text("email"), c.text("name"),
		c.text("upn"), c.text("unique_name"), c.text("nickname"), c.text("cognito:username"))
	switch {
	case isVerified(c["email_verified"]) && c.text("email") != "":
		return printable(c.text("email"), longest)
	case chosen == "":
		return printable(c.text("sub"), longest)
	}
	return fmt.Sprintf("%s (%s)", printable(chosen, longestChosen), printable(c.text("sub"), longest))
}

// printable returns at most the given number of bytes of text, and marks a cut.
func printable(text string, bytes int) string {
	const mark = "…"
	if len(text) > bytes {
		text = text[:bytes-len(mark)] + mark
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(text, ""))
}
