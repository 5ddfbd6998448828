package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// maxSecret limits the length of a token.
const maxSecret = 1024

// userTimeout is how long a page waits for the description of the user's token.
const userTimeout = 500 * time.Millisecond

// loginData is the template data for the login page.
type loginData struct {
	Failed string
	Next   string
	Offers []rpc.OIDCOffer
	Token  *acl.Token // the user's token
	Names  []string   // names of the token's policies and roles
	// MustLogOut hides the forms, because another login would leave the button's token valid.
	MustLogOut bool
}

func loginPage(c *call, pg *page) error {
	pg.Title = "Log in"
	d := &loginData{Next: c.next(c.q.Get("next")), Failed: map[string]string{
		"unknown": "This token is not valid. Enter the SecretID of a token, not its AccessorID.",
		"failed":  "The token could not be checked because the servers do not answer. Try again.",
		"logout":  "This browser has forgotten your token, but the servers could not delete it. It stays valid until it expires.",
	}[c.q.Get("failed")]}
	if pg.Data = d; c.Settings().ACLs {
		d.Offers = c.offers()
	}
	if edge.OwnToken(c.r) == "" {
		return nil
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: c.options()})
	if err != nil || out.Token == nil {
		d.Failed = "Your token does not exist any more."
		return nil
	}
	pg.Title, d.Token, d.MustLogOut = "Logged in", out.Token, c.login.created
	for _, l := range append(append([]acl.Link(nil), out.Token.Policies...), out.Token.Roles...) {
		d.Names = append(d.Names, l.Name)
	}
	return nil
}

// user returns a display name for the request's token: its name, its description, or the start of its accessor ID. It returns ""
// if the agent does not accept the token.
func (c *call) user(pg *page) string {
	who, err := c.Principal(c.r)
	if err != nil {
		return ""
	}
	if who.Name != "" {
		return shorten(who.Name, shortText)
	}
	if !pg.outage() && !pg.serverless {
		ctx, cancel := context.WithTimeout(c.r.Context(), userTimeout)
		defer cancel()
		in := &rpc.ACLTokenGetRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: edge.Token(c.r)}, Consistency: rpc.Stale}}
		if out, err := rpc.Call(ctx, c.Caller, rpc.ACLTokenGet, in); err == nil && out.Token != nil && out.Token.Description != "" {
			return shorten(out.Token.Description, shortText)
		}
	}
	return strings.TrimSpace("token " + shortAccessor(who.Accessor))
}

// shortAccessor returns the first group of an accessor ID, which is enough to recognise it.
func shortAccessor(id string) string {
	first, _, _ := strings.Cut(id, "-")
	return first
}

// next returns the URL to redirect to after login. Targets outside this agent's UI are replaced
// with the home page.
func (c *call) next(to string) string {
	to, _ = cutLoginPath(to, c.path)
	if !strings.HasPrefix(to, c.path) || strings.HasPrefix(to, c.path+".") || strings.ContainsAny(to, "\\\r\n") {
		return c.path
	}
	return to
}

// post dispatches a form submission to its handler.
func (a *app) post(c *call) (any, error) {
	if err := readForm(c.r); err != nil {
		return nil, err
	}
	switch {
	case c.dc == ".login" && c.r.PostForm.Has("method"):
		return c.beginSignOn()
	case c.dc == ".login":
		return a.login(c)
	case c.dc == ".logout":
		return c.logOut()
	case cmp.Or(edge.Target(c.r).Datacenter, c.dc) != c.dc:
		return nil, edge.BadRequest("a form acts on the datacenter in its path, but ?dc or ?datacenter names another: leave that out")
	case c.section() == "kv":
		return changeKey(c)
	case c.section() == "drains":
		return changeDrain(c)
	case c.section() == "changes":
		return undoChange(c)
	case c.section() == "machines":
		return changeInvitation(c)
	case c.section() == "sessions":
		return endSession(c)
	case c.section() == "services" && c.part(2) == "routing":
		return savePolicy(c)
	case c.section() == "nodes", c.section() == "services":
		return changeMaintenance(c)
	case c.editor() != nil:
		return submit(c)
	}
	return nil, edge.Failed(http.StatusMethodNotAllowed, "method POST not allowed")
}

// login verifies the submitted token by having it read itself, then stores it in the cookie.
func (a *app) login(c *call) (any, error) {
	secret, next := strings.TrimSpace(c.r.PostForm.Get("token")), c.next(c.r.PostForm.Get("next"))
	again := func(why string) (any, error) {
		return c.redirect(a.path + ".login?" + url.Values{"failed": {why}, "next": {next}}.Encode())
	}
	if secret == "" || len(secret) > maxSecret || strings.ContainsFunc(secret, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune(`",;\`, r)
	}) {
		return again("unknown")
	}
	in := &rpc.ACLTokenGetRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: secret}, Consistency: rpc.Stale}}
	_, err := rpc.Call(c.r.Context(), a.Caller, rpc.ACLTokenGet, in)
	switch kind := fault.Of(err); {
	case err == nil:
	case kind == fault.Denied, kind == fault.NotFound, kind == fault.Invalid:
		return again("unknown")
	default:
		return again("failed")
	}
	c.login.created = c.login.created && secret != c.login.token // a token that stays in use is not deleted
	c.endLogin()
	c.startLogin(secret, false, strings.HasPrefix(c.r.Header.Get("Origin"), "https:"))
	return c.redirect(next)
}

// endLogin makes the browser forget its token, and deletes the token if the button has created it. A pasted token may be in use
// elsewhere. It reports whether the deletion has failed.
func (c *call) endLogin() (remains bool) {
	if c.login.token == "" {
		return false
	}
	c.expireCookie(loginCookie, c.login.path)
	if !c.login.created {
		return false
	}
	ctx, cancel := rpc.WithTimeout(c.r.Context(), primaryTimeout)
	defer cancel()
	in := &rpc.ACLLogoutRequest{ACLWrite: rpc.ACLWrite{Target: rpc.Target{Token: c.login.token}}}
	_, err := rpc.Call(ctx, c.Caller, rpc.ACLLogout, in)
	return err != nil && !errors.Is(err, fault.UnknownToken)
}

func (c *call) logOut() (any, error) {
	if c.endLogin() {
		return c.redirect(c.path + ".login?failed=logout")
	}
	return c.redirect(c.path)
}
