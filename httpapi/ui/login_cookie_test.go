package ui

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

// loginPath is an example of the random path of a login.
const loginPath = "/ui/~AAAAAAAAAAAAAAAAAAAAAAAAAA/"

func cookieOf(token string) string { return loginCookie + "=token=" + token }

func TestTokenCountsOnlyBelowALoginPath(t *testing.T) {
	for path, want := range map[string]string{
		loginPath + "dc1/nodes": "mine", loginPath + "dc1/nodes?token=other": "",
		"/ui/dc1/nodes": "", "/ui/~/dc1/nodes": "", "/ui/~A/dc1/nodes": "", "/v1/kv/a": "", "/v1/kv" + loginPath: "",
	} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("Cookie", cookieOf("mine"))
		if got := Token(CutLoginPath(r, "/ui/")); got != want {
			t.Errorf("Token for %s = %q, want %q", path, got, want)
		}
	}
}

func TestCutLoginPathKeepsEscapes(t *testing.T) {
	r := CutLoginPath(httptest.NewRequest(http.MethodGet, loginPath+"dc1/services/a%2Fb?q=c", nil), "/ui/")
	if got, want := r.URL.RequestURI(), "/ui/dc1/services/a%2Fb?q=c"; got != want {
		t.Errorf("CutLoginPath gave %s, want %s", got, want)
	}
}

// TestLoginLeavesAKnownPath logs in below a path that another port may have chosen.
func TestLoginLeavesAKnownPath(t *testing.T) {
	h := serve(t, &world{many: 1, name: "web"}, true, Config{})
	form, seen := url.Values{"token": {"mine"}, "next": {loginPath + "dc1/nodes"}}, map[string]bool{loginPath: true}
	for range 2 {
		w := post(h, loginPath+".login", form, cookieOf("planted"))
		cookies := w.Result().Cookies()
		if len(cookies) != 2 || cookies[0].Path != loginPath || cookies[0].MaxAge >= 0 {
			t.Fatalf("the login has set %v, want the end of the former cookie and a new one", cookies)
		}
		path := cookies[1].Path
		if to := w.Header().Get("Location"); seen[path] || to != path+"dc1/nodes" {
			t.Errorf("the login leads to %s with a cookie for %s, want dc1/nodes below a new path", to, path)
		}
		seen[path] = true
	}
}

func TestCookieIsSecureBehindAnHTTPSProxy(t *testing.T) {
	h := serve(t, &world{many: 1, name: "web"}, true, Config{})
	for origin, want := range map[string]bool{"https://consul.example": true, "http://consul.example": false} {
		r, w := httptest.NewRequest(http.MethodPost, "/ui/.login", strings.NewReader("token=mine")), httptest.NewRecorder()
		r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
		h.ServeHTTP(w, r)
		if got := w.Result().Cookies(); len(got) != 1 || got[0].Secure != want {
			t.Errorf("a login at %s has set %v, want Secure: %t", origin, got, want)
		}
	}
}

// TestLoginPathStaysInOwnLinks checks that a browser without scripts stays logged in, and that no page gives the path to anybody else.
func TestLoginPathStaysInOwnLinks(t *testing.T) {
	h := serve(t, &world{many: 2, name: "web", status: catalog.Passing}, true, Config{})
	plain := regexp.MustCompile(`(href|action)="/ui/([^~.]|\.log)[^"]*`)
	own := strings.NewReplacer(`href="`+loginPath, "", `action="`+loginPath, "", `data-login="`+loginPath, "")
	for _, path := range everyPage("web") {
		w := get(h, loginPath+path, cookieOf("mine"))
		page := w.Body.String()
		if link := plain.FindString(page); link != "" || !strings.Contains(page, `data-login="`+loginPath) {
			t.Errorf("%s lacks data-login, or has the plain link %q", path, link)
		}
		if strings.Contains(own.Replace(page), "~AAA") {
			t.Errorf("%s has the login path outside its own links", path)
		}
		if got := w.Header().Get("Referrer-Policy"); got != "same-origin" {
			t.Errorf("%s has the Referrer-Policy %q, want same-origin", path, got)
		}
	}
	if page := get(h, loginPath+"dc1/nodes").Body.String(); strings.Contains(page, "~AAA") {
		t.Error("a page without the cookie has the login path, which the script would save")
	}
	if to := get(h, loginPath+"dc1", cookieOf("mine")).Header().Get("Location"); to != loginPath+"dc1/services" {
		t.Errorf("a redirect leads to %s, want it to stay below the login path", to)
	}
}

func TestFormerCookiesExpire(t *testing.T) {
	world := &world{many: 1, name: "web"}
	h := serve(t, world, true, Config{})
	for _, base := range []string{"/ui/", loginPath} {
		var expired []string
		for _, c := range get(h, base+"dc1/services", "consul_ui_token=mine", "consul_ui_created_1=mine", themeCookie+"=dark").Result().Cookies() {
			if c.MaxAge < 0 && c.Path == "/ui/" {
				expired = append(expired, c.Name)
			}
		}
		if got, want := strings.Join(expired, " "), "consul_ui_token consul_ui_created_1"; got != want || world.bearer() != "" {
			t.Errorf("a page below %s has expired %q and used the token %q, want %q and no token", base, got, world.bearer(), want)
		}
	}
}
