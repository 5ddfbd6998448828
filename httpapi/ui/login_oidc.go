package ui

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/acl/idtoken"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// A login at an identity provider passes two pages that forward the browser at once. The first is needed because the content security
// policy lets no form lead to another site. The second is needed because a browser withholds the strict cookie from every redirect that
// another site has begun.

const (
	// pendingCookie begins the name of the cookie that binds a login to its browser. Each login has its own, so two tabs do not clash.
	// Other ports may receive it, so it holds no login path. Its nonce is useless without the state and the code.
	pendingCookie = "consul_ui_login_"
	// hostPrefix begins the name of a cookie that browsers take only from this very host, over HTTPS. Without it, another host of the
	// domain could plant a login of its own, and the person would work under a stranger's name.
	hostPrefix = "__Host-"
	// primaryTimeout limits the wait for the primary's auth methods, which a script adds to the page, and for a logout.
	primaryTimeout = 5 * time.Second
	// maxNext keeps the cookies of several abandoned logins within the header limit of a proxy.
	maxNext = 256
)

// passage is the data of the page in between.
type passage struct {
	Title, Problem string
	To, Button     string
	Method, Next   string // for another try
	Theme, Base    string
}

// offers returns the auth methods that get a button. Without servers there is none, and the login by token remains.
func (c *call) offers() []rpc.OIDCOffer {
	in, timeout := &rpc.OIDCOffersRequest{OfPrimary: c.q.Has("primary")}, userTimeout
	if in.OfPrimary {
		timeout = primaryTimeout
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), timeout)
	defer cancel()
	out, err := rpc.Call(ctx, c.Caller, rpc.OIDCOffers, in)
	if err != nil {
		return nil
	}
	return out.Offers
}

func (c *call) callbackPath() string { return strings.TrimSuffix(c.path, "/") + acl.CallbackPath }

// beginSignOn sends the browser to the provider.
func (c *call) beginSignOn() (any, error) {
	method, next := c.r.PostForm.Get("method"), c.next(c.r.PostForm.Get("next"))
	if len(url.QueryEscape(next)) > maxNext {
		next = c.path
	}
	origin := cmp.Or(c.r.Header.Get("Origin"), c.origin()) // the header is right behind a reverse proxy too
	in := &rpc.OIDCBeginRequest{AuthMethod: method, RedirectURI: origin + c.callbackPath(), ClientNonce: rand.Text()}
	if err := c.unblocked("/v1/acl/oidc/auth-url"); err != nil {
		return c.failSignOn(err, next)
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.OIDCBegin, in)
	if err != nil {
		return c.failSignOn(err, next)
	}
	c.endLogin() // the return from the provider cannot see the login that it replaces
	secure := strings.HasPrefix(in.RedirectURI, "https:")
	pending := url.Values{
		"method": {method}, "nonce": {in.ClientNonce}, "next": {next}, "secure": {strconv.FormatBool(secure)},
		"iss": {out.Issuer.URL}, "sent": {strconv.FormatBool(out.Issuer.Sent)},
	}
	name := pendingCookie + sum([]byte(out.State))
	if secure || origin != c.origin() { // see finishSignOn
		name = hostPrefix + name
	}
	c.setPending(name, pending.Encode(), acl.LoginTime)
	return c.pass(http.StatusOK, passage{Title: "Logging in", To: out.AuthURL, Button: "Continue at your provider"})
}

func (c *call) setPending(name, value string, lasts time.Duration) {
	cookie := &http.Cookie{
		Name: name, Value: value, Path: c.callbackPath(), MaxAge: int(lasts / time.Second), HttpOnly: true, SameSite: http.SameSiteLaxMode,
	}
	if strings.HasPrefix(name, hostPrefix) {
		cookie.Path, cookie.Secure = "/", true // the prefix requires both
	}
	http.SetCookie(c.w, cookie)
}

// finishSignOn serves the browser's return from the provider. Not all browsers take hostPrefix over HTTP, which logins may use on
// loopback. A cookie without it therefore counts, but only for a login that has begun at the plain address of this very request.
func (c *call) finishSignOn() (any, error) {
	state, plainAddress := c.q.Get("state"), ""
	name := pendingCookie + sum([]byte(state))
	cookie, err := c.r.Cookie(hostPrefix + name)
	if err != nil && c.mayBePlainLoopback() {
		cookie, err = c.r.Cookie(name)
		plainAddress = c.origin() + c.callbackPath()
	}
	if err != nil {
		return c.failSignOn(fault.Newf(fault.Denied, "this login has expired, was used, or began in another browser: log in again"), c.path)
	}
	pending, _ := url.ParseQuery(cookie.Value) // the leader refuses a login with a missing part
	next, secure := c.next(pending.Get("next")), pending.Get("secure") == "true"
	c.setPending(cookie.Name, "", -time.Second)
	if c.q.Has("error") {
		issuer := acl.Issuer{URL: pending.Get("iss"), Sent: pending.Get("sent") == "true"}
		return c.failSignOn(fault.With(fault.Denied, issuer.Refusal(c.q)), next)
	}
	if err := c.unblocked("/v1/acl/oidc/callback"); err != nil {
		return c.failSignOn(err, next)
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.OIDCFinish, &rpc.OIDCFinishRequest{
		AuthMethod: pending.Get("method"), ClientNonce: pending.Get("nonce"), State: state, Code: c.q.Get("code"), Issuer: new(c.q.Get("iss")),
		RedirectURI: plainAddress,
	})
	if err != nil {
		return c.retrySignOn(err, pending.Get("method"), next)
	}
	audit.LoggedIn(c.r.Context(), out.Token.AccessorID, out.Token.Name)
	c.startLogin(out.Token.SecretID, true, secure)
	return c.pass(http.StatusOK, passage{Title: "Logged in", To: c.belowLogin(next), Button: "Continue"})
}

// mayBePlainLoopback reports whether nothing in the request shows that the browser uses HTTPS or another host than loopback.
func (c *call) mayBePlainLoopback() bool {
	forwarded := strings.ToLower(c.r.Header.Get("X-Forwarded-Proto") + c.r.Header.Get("Forwarded"))
	return c.r.TLS == nil && !strings.Contains(forwarded, "https") && idtoken.RequireSecure("the address", c.origin()) == nil
}

func (c *call) failSignOn(err error, next string) (any, error) { return c.retrySignOn(err, "", next) }

// retrySignOn shows why a login has failed. With a method, one click begins it again.
func (c *call) retrySignOn(err error, method, next string) (any, error) {
	return c.pass(edge.StatusOf(err), passage{Title: "The login has failed", Problem: err.Error(), Method: method, Next: next})
}

// pass sends the page in between. It has no layout, whose links would repeat the code. A Referer has at most the origin.
func (c *call) pass(status int, p passage) (any, error) {
	h := c.w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Referrer-Policy", "strict-origin")
	if p.To != "" {
		h.Set("Refresh", "0; url="+p.To)
	}
	var b bytes.Buffer
	p.Theme, p.Base = themeOf(c.r), c.path
	err := c.execute(&b, "login", "passage", p)
	return edge.WithCode(status, edge.Raw(b.Bytes())), err
}
