package ui

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"consul.internal/httpapi/edge"
)

// Browsers send a cookie to all ports of a host, but only below the cookie's path. Each login therefore gets a random login path, such
// as /ui/~RANDOM/, and its cookie applies only there. A program at another port would have to know that path to receive the token.
// An encrypted cookie would not do, because that program could replay it.
//
// The login path must stay secret. CutLoginPath removes it from a request before any log, cache or handler sees it, so these know only
// plain addresses such as /ui/dc1/nodes. Only redirects and withLoginLinks add it again. In the browser, static/login.js hides it, and
// leads from a plain address to it. A login never reuses a path, because another port can plant a cookie under a path of its choice.

const (
	// loginCookie names the cookie that holds the user's token. Scripts cannot read it, and cross-site requests do not carry it.
	loginCookie = "consul_ui_session"
	// loginMark begins the random segment of a login path. No datacenter's name begins with it.
	loginMark = "~"
	// minRandom is the least length of rand.Text.
	minRandom = 26
)

// browserLogin is what a request's path and cookie say about a login.
type browserLogin struct {
	path    string // the login path; "" at a plain address
	token   string // "" without the cookie
	created bool   // the button of an auth method has created the token, so logging out deletes it
}

type loginKey struct{}

func loginOf(r *http.Request) browserLogin {
	l, _ := r.Context().Value(loginKey{}).(browserLogin) // zero at a plain address
	return l
}

// CutLoginPath returns r with its plain address, and with the login in its context. It returns r itself unless r is below a login path
// of the web UI at base.
func CutLoginPath(r *http.Request, base string) *http.Request {
	if !strings.HasPrefix(r.URL.Path, base+loginMark) {
		return r
	}
	plain, path := cutLoginPath(r.URL.EscapedPath(), base)
	unescaped, err := url.PathUnescape(plain)
	if path == "" || err != nil {
		return r
	}
	l := browserLogin{path: path}
	if cookie, err := r.Cookie(loginCookie); err == nil {
		v, _ := url.ParseQuery(cookie.Value) // a damaged cookie has no token
		l.token, l.created = v.Get("token"), v.Get("created") == "true"
	}
	r = r.Clone(context.WithValue(r.Context(), loginKey{}, l))
	r.URL.Path, r.URL.RawPath = unescaped, plain
	return r
}

// cutLoginPath splits an address into its plain form and its login path, which is "" if it has none.
func cutLoginPath(address, base string) (plain, path string) {
	rest, marked := strings.CutPrefix(address, base+loginMark)
	random, page, _ := strings.Cut(rest, "/")
	if !marked || len(random) < minRandom || strings.Trim(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") != "" {
		return address, ""
	}
	return base + page, base + loginMark + random + "/"
}

// Token returns the token of the login cookie in a request from CutLoginPath. It returns "" if r carries an explicit token.
func Token(r *http.Request) string {
	if edge.OwnToken(r) != "" {
		return ""
	}
	return loginOf(r).token
}

// withCookie copies the token from the cookie to the header, where the handlers read it.
func withCookie(r *http.Request) *http.Request {
	secret := Token(r)
	if secret == "" {
		return r
	}
	r = r.Clone(r.Context())
	r.Header.Set("X-Consul-Token", secret)
	return r
}

// startLogin stores a token in a cookie under a new login path, which the rest of the reply uses.
func (c *call) startLogin(token string, created, secure bool) {
	c.login = browserLogin{path: c.path + loginMark + rand.Text() + "/", token: token, created: created}
	http.SetCookie(c.w, &http.Cookie{
		Name: loginCookie, Value: url.Values{"token": {token}, "created": {strconv.FormatBool(created)}}.Encode(),
		Path: c.login.path, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: secure || c.r.TLS != nil,
	})
}

func (c *call) expireCookie(name, path string) {
	http.SetCookie(c.w, &http.Cookie{Name: name, Path: path, MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

// expireFormerCookies removes the cookies in which release 0.8.0 stored tokens for the whole web UI.
// Delete this when 0.8.0 is no longer supported.
func (c *call) expireFormerCookies() {
	left := 32 // keeps the reply within the header limit of a proxy; the next request removes more
	for _, cookie := range c.r.Cookies() {
		holdsToken := cookie.Name == "consul_ui_token" || strings.HasPrefix(cookie.Name, "consul_ui_created_")
		if holdsToken && left > 0 {
			c.expireCookie(cookie.Name, c.path)
			left--
		}
	}
}

// belowLogin returns a plain address of the web UI below the request's login path, if there is one.
func (c *call) belowLogin(address string) string {
	page, ours := strings.CutPrefix(address, c.path)
	if !ours || c.login.path == "" {
		return address
	}
	return c.login.path + page
}

// withLoginLinks moves a page's links and forms below the login path, for browsers without scripts. Static files keep their address,
// and thus their place in the cache. The templates escape each quote in data, so only real attributes match.
func (c *call) withLoginLinks(page string) string {
	if c.login.token == "" {
		return page
	}
	static := ` href="` + c.path + ".static/"
	return strings.NewReplacer(
		static, static,
		` href="`+c.path, ` href="`+c.login.path,
		`action="`+c.path, `action="`+c.login.path,
	).Replace(page)
}
