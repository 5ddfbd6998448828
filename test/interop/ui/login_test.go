package ui

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"consul.internal/test/harness"
)

// neighbour is another program's web server on the host of the web UI. It records what browsers send to it.
type neighbour struct {
	url  string
	mu   sync.Mutex
	seen strings.Builder
}

// newNeighbour listens at another port of the host in origin, with the same scheme.
func newNeighbour(t *testing.T, origin string) *neighbour {
	n := new(neighbour)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.mu.Lock()
		defer n.mu.Unlock()
		request, _ := httputil.DumpRequest(r, true) // empty on error, which the test notices
		n.seen.Write(request)
		fmt.Fprint(w, "another program")
	}))
	t.Cleanup(server.Close)
	host := origin[:strings.LastIndexByte(origin, ':')]
	if ip, plain := strings.CutPrefix(host, "http://"); plain {
		harness.Must(t, server.Listener.Close())
		server.Listener = harness.Good(net.Listen("tcp", ip+":0"))(t)
		server.Start()
	} else {
		server.StartTLS()
	}
	n.url = host + server.URL[strings.LastIndexByte(server.URL, ':'):]
	return n
}

// visit follows a link from the current page to the neighbour, and fails the test if that receives a cookie of a login or its path.
func (n *neighbour) visit(b *browser) {
	b.t.Helper()
	b.run(`document.body.prepend(Object.assign(document.createElement('a'), { href: arguments[0], textContent: 'Neighbour' }))`, nil, n.url+"/ui/")
	b.follow("Neighbour")
	b.sees("another program")
	b.open(n.url + "/ui/dc1/services")
	n.mu.Lock()
	defer n.mu.Unlock()
	if seen := n.seen.String(); !strings.Contains(seen, "GET /ui/ ") || strings.Contains(seen, "consul_ui_") || strings.Contains(seen, "~") {
		b.t.Errorf("the other port has received this, want requests without a cookie or a login path:\n%s", seen)
	}
}

// staysLoggedIn opens a bookmark of a page that needs a login, reloads it, and visits another port of the host.
func (b *browser) staysLoggedIn(origin string) {
	b.t.Helper()
	bookmark := origin + "/ui/dc1/acls/tokens?sort=name#main"
	loggedIn := func() {
		b.t.Helper()
		b.sees("Logged in as")
		b.lacks(".problem")
		b.await("plain addresses", `return location.href === arguments[0] && !document.querySelector('a[href*="~"]')`, bookmark)
	}
	b.open(bookmark)
	loggedIn()
	b.call(http.MethodPost, "/refresh", nil, nil)
	loggedIn()
	newNeighbour(b.t, origin).visit(b)
	b.open(bookmark)
	loggedIn()
}

func (b *browser) loginPath() (path string) {
	b.t.Helper()
	b.run("return document.body.dataset.login", &path)
	return path
}

func (b *browser) logOut(origin string) {
	b.t.Helper()
	b.open(origin + "/ui/.login")
	b.press("Log out")
	b.await("the logout", `return document.querySelector('#user')?.innerText === 'Log in' && localStorage.length === 0`)
}

// TestLogin logs in with a token. TestOIDC does the same with a provider.
func TestLogin(t *testing.T) {
	harness.Need(t, "chromium", "chromedriver")
	a := setUp(t, "", "init", "-node=fra-1")
	a.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(a.Dir, "token")))(t)))
	a.awaitLeader("dc1")
	a.put("/v1/kv/k", "confidential")
	direct, proxy := a.url(""), behindTLS(t, a)
	b := newBrowser(t, false, 1280, 860, "--ignore-certificate-errors")
	b.tolerated = "favicon.ico"

	for name, origin := range map[string]string{"direct": direct, "behind a reverse proxy": proxy} {
		b.step(name, func(*testing.T) {
			b.login(origin+"/ui/", a.Token)
			path := b.loginPath()
			b.staysLoggedIn(origin)

			b.open(origin + "/ui/dc1/kv/")
			b.await("live updates", `return document.querySelector('#state')?.dataset.state === 'on'`)
			a.put("/v1/kv/"+strings.Fields(name)[0], "")
			b.sees(strings.Fields(name)[0])
			b.open(origin + "/ui/dc1/acls/policies?new") // its form has no action
			b.write("input[name=name]", strings.Fields(name)[0])
			b.click("css selector", "form.edit button.main")
			b.await("the new policy", `return !location.search.includes('new') && !document.querySelector('.problem')`)

			b.open(origin + "/ui/~AAAAAAAAAAAAAAAAAAAAAAAAAA/dc1/nodes") // from an earlier login, or from a colleague
			b.sees("Logged in as")
			if got := b.loginPath(); got != path {
				t.Errorf("an old bookmark has changed the login path from %s to %s", path, got)
			}
			b.logOut(origin)
			b.open(origin + path + "dc1/kv/k/edit")
			b.sees("Log in to see it")
		})
	}
	b.step("a login ends one that it could not see", func(*testing.T) {
		b.login(direct+"/ui/", a.Token)
		first := b.loginPath()
		b.open(direct + "/ui/.login")
		b.write("input[name=token]", a.Token)
		b.run(`const form = document.querySelector('form.login'); form.action = '/ui/.login'; form.submit()`, nil) // like a provider's return
		b.sees("Quorum")
		b.logOut(direct)
		b.open(direct + first + "dc1/kv/k/edit")
		b.sees("Log in to see it")
	})
	b.step("the cookie of release 0.8.0 expires", func(*testing.T) {
		b.open(direct + "/ui/")
		b.run(`document.cookie = 'consul_ui_token=' + arguments[0] + '; path=/ui/'`, nil, a.Token)
		b.open(direct + "/ui/dc1/kv/k/edit")
		b.sees("Log in to see it")
		newNeighbour(t, direct).visit(b)
	})
	b.step("without scripts", func(*testing.T) {
		off := map[string]any{"cmd": "Emulation.setScriptExecutionDisabled", "params": map[string]bool{"value": true}}
		b.call(http.MethodPost, "/goog/cdp/execute", off, nil)
		b.login(direct+"/ui/", a.Token)
		b.click("css selector", `nav li a[href$="/kv"], nav li a[href$="/kv/"]`)
		b.follow("k")
		b.call(http.MethodPost, "/refresh", nil, nil)
		b.await("the key", "return document.querySelector('.edit textarea')?.value === 'confidential'")
		if !strings.Contains(b.url(), "/ui/~") {
			t.Errorf("the address is %s, want the login path", b.url())
		}
		newNeighbour(t, direct).visit(b)
	})
}
