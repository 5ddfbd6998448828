package ui

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"github.com/hashicorp/consul/api"
)

// atProvider fills in the provider's forms, for a browser that has no session there.
func (b *browser) atProvider(user string) {
	b.t.Helper()
	b.write("input[name=login]", user)
	b.write("input[name=password]", "any")
	b.press("Sign-in")
	b.press("Continue")
}

// behindTLS returns the address of a reverse proxy that hides the browser's Host header from the agent.
func behindTLS(t *testing.T, a *agent) string {
	target := harness.Good(url.Parse(a.url("")))(t)
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	harness.Write(t, filepath.Join(a.Dir, "config", "proxy.hcl"), `http_config { allowed_hosts = ["consul.localhost"] }`)
	a.command("reload")
	return strings.Replace(proxy.URL, "127.0.0.1", "consul.localhost", 1)
}

// TestOIDC logs in at oidc-provider, which scripts/interop-oidc.sh installs.
func TestOIDC(t *testing.T) {
	script := os.Getenv("OIDC_PROVIDER")
	if script == "" {
		t.Skip("without OIDC_PROVIDER; see make interop NAME=oidc")
	}
	primary := setUp(t, "", "init", "-node=fra-1")
	primary.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(primary.Dir, "token")))(t)))
	primary.awaitLeader("dc1")
	remote := setUp(t, primary.command("invite", "-new-datacenter=dc2"), "enroll", "-file=-", "-node=ams-1")
	remote.Token = primary.Token
	remote.awaitLeader("dc1")
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "back at the program") }))
	defer program.Close()
	issuer, listen, proxy := "http://"+harness.Loopback(t)+":"+harness.Port(t), "localhost:"+harness.Port(t), behindTLS(t, primary)
	const path = "/ui/oidc/callback"
	redirects := []string{primary.url(path), remote.url(path), proxy + path, "http://" + listen + "/oidc/callback", program.URL + "/"}
	harness.Serve(t, exec.Command("node", append([]string{script, issuer}, redirects...)...))

	clientOf := func(a *agent) *api.ACL {
		return harness.Good(api.NewClient(&api.Config{Address: a.url(""), Token: a.Token}))(t).ACL()
	}
	config := api.OIDCAuthMethodConfig{
		OIDCDiscoveryURL: issuer, OIDCClientID: "consul", OIDCClientSecret: "s3cret+/=", OIDCScopes: []string{"email", "groups"},
		ListClaimMappings: map[string]string{"groups": "groups"}, AllowedRedirectURIs: redirects,
	}
	harness.Within(t, patience, "the provider", func() error {
		method := &api.ACLAuthMethod{Name: "company", Type: "oidc", TokenLocality: "global", Config: config.RenderToConfig()}
		_, _, err := clientOf(primary).AuthMethodCreate(method, nil)
		return err
	})
	primary.put("/v1/acl/binding-rule", `{"AuthMethod":"company","Selector":"admins in list.groups","BindType":"policy","BindName":"global-management"}`)

	drains := 0
	expectDrain := func(a *agent, start func(zone string)) {
		t.Helper()
		drains++
		zone := fmt.Sprint("zone-", drains)
		start(zone)
		history := a.command("history")
		isDrain := func(l string) bool { return strings.Contains(l, zone) && strings.Contains(l, "admins@corp.example") }
		if !slices.ContainsFunc(strings.Split(history, "\n"), isDrain) {
			t.Errorf("the history has no drain of %s by the person:\n%s", zone, history)
		}
	}
	b := newBrowser(t, false, 1280, 860, "--ignore-certificate-errors")
	b.tolerated = "favicon.ico"
	for i, site := range []struct {
		*agent
		base, dc string
	}{{primary, primary.url(""), "dc1"}, {remote, remote.url(""), "dc2"}, {primary, proxy, "dc1"}} {
		expectDrain(site.agent, func(zone string) {
			b.open(site.base + "/ui/.login?next=" + url.QueryEscape("/ui/"+site.dc+"/drains?zone="+zone))
			b.sees("Log in with company")
			b.portray("sign-on")
			if b.press("Log in with company"); i == 0 {
				b.atProvider("admins")
			}
			b.sees("admins@corp.example")
			b.press("Start drain")
			b.sees("Check arrival")
			b.staysLoggedIn(site.base)
			b.logOut(site.base)
			harness.Within(t, patience, "the logout", func() error {
				tokens := consul(t, "", "acl", "token", "list", "-http-addr="+primary.url(""), "-token="+primary.Token)
				if strings.Contains(tokens, "company") {
					return fmt.Errorf("the person's token remains:\n%s", tokens)
				}
				return nil
			})
		})
	}
	for _, a := range []*agent{primary, remote} {
		for _, token := range []string{b.loginByCommand(a, listen), b.loginByClient(clientOf(a), program.URL+"/")} {
			expectDrain(a, func(zone string) {
				consul(t, "", "drain", "-http-addr="+a.url(""), "-token="+token, "-for=1h", "-zone="+zone)
			})
		}
	}
}

func (b *browser) loginByCommand(a *agent, listen string) (token string) {
	token, err := loginByCommand(a, listen, func(address string) {
		b.open(address)
		b.sees("close this page")
	})
	harness.Must(b.t, err)
	return token
}

// loginByCommand runs "consul login", and lets visit play the browser.
func loginByCommand(a *agent, listen string, visit func(address string)) (token string, _ error) {
	sink := filepath.Join(a.t.TempDir(), "token")
	cmd := exec.CommandContext(a.t.Context(), harness.Binary(a.t), "login", "-type=oidc", "-method=company", "-http-addr="+a.url(""),
		"-oidc-callback-listen-addr="+listen, "-token-sink-file="+sink)
	cmd.Env = []string{} // without a desktop
	lines, last := bufio.NewScanner(harness.Good(cmd.StderrPipe())(a.t)), ""
	harness.Must(a.t, cmd.Start())
	for lines.Scan() {
		if line := strings.TrimSpace(lines.Text()); strings.HasPrefix(line, "http") {
			visit(line)
		} else {
			last += line
		}
	}
	if err := cmd.Wait(); err != nil {
		return "", fmt.Errorf("%w: %s", err, last)
	}
	return string(harness.Good(os.ReadFile(sink))(a.t)), nil
}

func (b *browser) loginByClient(client *api.ACL, redirect string) (token string) {
	address, _, err := client.OIDCAuthURL(&api.ACLOIDCAuthURLParams{AuthMethod: "company", RedirectURI: redirect, ClientNonce: "n"}, nil)
	harness.Must(b.t, err)
	b.open(address)
	b.sees("back at the program")
	q := harness.Good(url.Parse(b.url()))(b.t).Query()
	made, _, err := client.OIDCCallback(&api.ACLOIDCCallbackParams{AuthMethod: "company", State: q.Get("state"), Code: q.Get("code"), ClientNonce: "n"}, nil)
	harness.Must(b.t, err)
	return made.SecretID
}
