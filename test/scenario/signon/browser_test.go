package signon_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/provider"
)

// browser keeps the cookies of one agent's web UI. Like the UI's script, it sends requests below the path of its latest login.
type browser struct {
	site
	at, origin string
	cookies    map[string]*http.Cookie
	login      *http.Cookie // the cookie of the latest login; nil before the first
}

func (s site) browser(at, origin string) *browser {
	if n := s.Nodes[at]; !slices.Contains(n.Args, "-ui") {
		n.Args = append(n.Args, "-ui")
		s.Must(s.Stop(n), s.Start(n))
		s.Insist(at, "GET /v1/catalog/nodes?consistent", "")
	}
	return &browser{s, at, origin, map[string]*http.Cookie{}, nil}
}

func (b *browser) do(request string, status int, text string) lab.Reply {
	b.T.Helper()
	header := http.Header{"Origin": {b.origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
	if b.login != nil && !strings.Contains(request, "/oidc/callback") {
		request = strings.Replace(request, "/ui/", b.login.Path, 1)
	}
	for _, c := range b.cookies {
		if strings.HasPrefix(strings.Fields(request)[1], c.Path) {
			header.Add("Cookie", c.Name+"="+c.Value)
		}
	}
	reply := b.Nodes[b.at].Do(request, header)
	for _, c := range (&http.Response{Header: reply.Header}).Cookies() {
		if c.MaxAge < 0 {
			delete(b.cookies, c.Name+c.Path)
			continue
		}
		b.cookies[c.Name+c.Path] = c
		if c.Name == "consul_ui_session" {
			b.login = c
		}
	}
	if text, absent := strings.CutPrefix(text, "!"); reply.Status != status || strings.Contains(reply.Body, text) == absent {
		b.T.Fatalf("%s at %s: got %d, want %d, and %q absent: %t: %s", request, b.at, reply.Status, status, text, absent, reply.Body)
	}
	return reply
}

func (b *browser) token() string {
	return harness.Good(url.ParseQuery(b.login.Value))(b.T).Get("token")
}

// click returns the request with which the browser comes back from the provider.
func (b *browser) click() string {
	b.T.Helper()
	_, address, _ := strings.Cut(b.do("POST /ui/.login method=company", 200, "Continue").Header.Get("Refresh"), "url=")
	q, _ := b.Authorize(address, nil)
	return "GET /ui/oidc/callback?" + q.Encode()
}

func TestButton(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		b, other := s.browser("fra1", proxied), s.browser("fra1", lab.URL)
		b.do("GET /ui/.login", 200, "Log in with company")
		back := b.click()
		other.click()
		other.do(back, 403, "another browser")
		b.do(strings.Replace(b.click(), "iss=", "iss=x", 1), 403, "another issuer")
		b.do(strings.Replace(b.click(), "iss=", "other=", 1), 403, "another issuer")
		b.do(b.click()+"&error=<script>", 403, "!<script>")
		b.do(b.click()+"&error=invalid_scope&error_description=Unknown", 403, "OIDCScopes")
		b.do(b.click()+"&error=invalid_client&error_description=AADSTS650053", 403, "OIDCScopes")
		b.do(strings.Replace(b.click(), "iss=", "iss=x", 1)+"&error=a&error_description=CallUs", 403, "!CallUs")
		b.do(strings.Replace(b.click(), "iss=", "other=", 1)+"&error=a&error_description=CallUs", 403, "!CallUs")
		b.do(back, 200, "Logged in")
		b.do(back, 403, "was used")
		cookie, token := b.login, b.token()
		if !cookie.Secure || !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode {
			t.Errorf("got the cookie %v, want a secure and strict one", cookie)
		}
		other.do("POST /ui/.login token="+token, 303, "")
		other.do("POST /ui/.logout", 303, "")
		b.do("GET /ui/.login", 200, provider.Person)
		b.do("POST /ui/.logout", 303, "")
		if status, _ := s.Nodes["fra1"].Send(token, "GET /v1/acl/token/self"); status == http.StatusOK {
			t.Error("the token works after the logout")
		}
	})
}

// TestStateCookieIsBoundToHost renames the cookie to what another host of the domain could set.
func TestStateCookieIsBoundToHost(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		b := s.browser("fra1", proxied)
		back, renamed := b.click(), map[string]*http.Cookie{}
		for _, c := range b.cookies {
			plain, ok := strings.CutPrefix(c.Name, "__Host-")
			renamed[plain] = &http.Cookie{Name: plain, Value: c.Value}
			if !ok || !c.Secure || c.Path != "/" || c.Domain != "" {
				t.Errorf("got the cookie %v, want a valid one with the prefix __Host-", c)
			}
		}
		(&browser{s, b.at, b.origin, renamed, nil}).do(back, 403, "another browser")
		b.do(back, 200, "Logged in")
	})
}

func TestLogoutAfterSeveralLogins(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		b := s.browser("fra1", lab.URL)
		b.do(b.click(), 200, "Logged in")
		b.do(b.click(), 200, "Logged in")
		b.do("POST /ui/.login token="+s.Root, 303, "")
		b.do(b.click(), 200, "Logged in")
		b.do("POST /ui/.logout", 303, "")
		if _, left := s.Nodes["fra1"].Send(s.Root, "GET /v1/acl/tokens?authmethod=company"); strings.TrimSpace(left) != "[]" || len(b.cookies) > 0 {
			t.Errorf("the logout has left the tokens %s and the cookies %v", left, b.cookies)
		}
	})
}

// TestLoginStaysSecret looks for the token and the login path in the cookies that other ports receive, and in the agent's logs.
func TestLoginStaysSecret(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		audit, n := filepath.Join(t.TempDir(), "audit.json"), s.Nodes["fra1"]
		n.Args = append(n.Args, `-hcl=http_config { block_endpoints = ["/ui/fra/nodes"] }`, fmt.Sprintf(`-hcl=audit { enabled = true sink "s" {
			type = "file" format = "json" delivery_guarantee = "best-effort" path = %q rotate_duration = "24h" } }`, audit))
		s.Down("fra1")
		n.Args = append(n.Args, "-ui")
		s.Up("fra1")
		s.Settle()
		b := s.browser("fra1", proxied)
		b.do(b.click(), 200, "Logged in")
		token, random := b.token(), strings.Trim(strings.TrimPrefix(b.login.Path, "/ui/"), "~/")
		if len(random) < 26 {
			t.Fatalf("the cookie has the path %s, want a random one", b.login.Path)
		}
		b.do("GET /ui/fra/nodes", 403, "blocked")
		b.do("POST /ui/fra/drains action=start&whole=true&for=1h", 303, "")
		for _, c := range b.cookies {
			if c != b.login {
				t.Errorf("the browser keeps the further cookie %v", c)
			}
		}
		b.do("POST /ui/.login method=company&next="+b.login.Path+"fra/services", 200, "Continue")
		var logged []byte
		s.Eventually(time.Minute, "the drain in the audit log", func() error {
			logged, _ = os.ReadFile(audit) // empty on error
			return lab.Unless(strings.Contains(string(logged), `"/ui/fra/drains"`), "the log is %s", logged)
		})
		_, history := n.Send(s.Root, "GET /v1/history")
		for place, text := range map[string]string{
			"audit log": string(logged), "log": s.logged(), "history": history, "cookie of a pending login": fmt.Sprint(b.cookies),
		} {
			if strings.Contains(text, token) || strings.Contains(text, random) {
				t.Errorf("the %s has the token or the login path: %s", place, text)
			}
		}
	})
}

func TestOtherSites(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.create("fra-only", "")
		s.Enrol("ams1", trust.NewDatacenter, "ams")
		s.Enrol("shop1", trust.NewBranch, "shop")
		b, shop := s.browser("ams1", lab.URL), s.browser("shop1", lab.URL)
		b.do("GET /ui/.login?primary", 200, "Log in with company")
		b.do("GET /ui/.login?primary", 200, "!fra-only")
		b.do("POST /ui/.login method=fra-only", 403, "TokenLocality")
		b.do(b.click(), 200, "Logged in")
		b.do("POST /ui/ams/drains action=start&whole=true&for=1h", 303, "")
		if _, got := s.Nodes["ams1"].Send(s.Root, "GET /v1/history"); !strings.Contains(got, provider.Person) {
			t.Errorf("the history lacks %s: %s", provider.Person, got)
		}
		shop.do("GET /ui/.login?primary", 200, "!company")
		shop.do("POST /ui/.login method=company", 403, "serves this datacenter")
		s.Net.Cut(s.Nodes["fra1"].IP, s.Nodes["ams1"].IP)
		b.do("POST /ui/.logout", 303, "")
		b.do("GET /ui/.login", 200, "SecretID")
	})
}
