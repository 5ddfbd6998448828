package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"github.com/hashicorp/consul/api"
)

// vault is a Vault whose provider "corp" knows one person, who is in the group admins.
type vault struct {
	t            *testing.T
	base, person string // person is that person's token
}

type vaultReply struct {
	Code, State string
	Auth        struct {
		Token  string `json:"client_token"`
		Entity string `json:"entity_id"`
	}
	Data struct {
		ID     string `json:"client_id"`
		Secret string `json:"client_secret"`
	}
}

// try sends a request such as "POST sys/auth/userpass {...}".
func (v *vault) try(token, request string) (out vaultReply, _ error) {
	parts := append(strings.SplitN(request, " ", 3), "")
	r := harness.Good(http.NewRequestWithContext(v.t.Context(), parts[0], v.base+"/v1/"+parts[1], strings.NewReader(parts[2])))(v.t)
	r.Header.Set("X-Vault-Token", token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil || resp.StatusCode == http.StatusNoContent:
		return out, err
	case resp.StatusCode != http.StatusOK:
		return out, fmt.Errorf("%s: %s: %s", request, resp.Status, text)
	}
	return out, json.Unmarshal(text, &out)
}

func (v *vault) do(format string, args ...any) vaultReply {
	v.t.Helper()
	return harness.Good(v.try("root", fmt.Sprintf(format, args...)))(v.t)
}

func startVault(t *testing.T, program string) *vault {
	address := harness.Loopback(t) + ":8200"
	cmd := exec.Command(program, "server", "-dev", "-dev-no-store-token", "-dev-root-token-id=root", "-dev-listen-address="+address)
	cmd.Env = []string{"HOME=" + t.TempDir(), "CHECKPOINT_DISABLE=1"}
	harness.Serve(t, cmd)
	v := &vault{t: t, base: "http://" + address}
	harness.Within(t, patience, "Vault", func() error {
		_, err := v.try("root", `POST sys/auth/userpass {"type":"userpass"}`)
		return err
	})
	v.do(`POST auth/userpass/users/ann {"password":"p"}`)
	ann := v.do(`POST auth/userpass/login/ann {"password":"p"}`).Auth
	v.person = ann.Token
	v.do(`POST identity/entity/id/%s {"name":"ann"}`, ann.Entity)
	v.do(`POST identity/group {"name":"admins","member_entity_ids":[%q]}`, ann.Entity)
	v.do(`POST identity/oidc/scope/groups {"template":%q}`, `{"groups": {{identity.entity.groups.names}}}`)
	v.do(`POST identity/oidc/scope/profile {"template":%q}`, `{"preferred_username": {{identity.entity.name}}}`)
	return v
}

// authorize makes the request that Vault's own web UI makes for a person who is logged in, and returns where that sends the browser.
func (v *vault) authorize(address string) string {
	v.t.Helper()
	u := harness.Good(url.Parse(address))(v.t)
	out := harness.Good(v.try(v.person, "GET identity/oidc/provider/corp/authorize?"+u.RawQuery))(v.t)
	return u.Query().Get("redirect_uri") + "?" + url.Values{"code": {out.Code}, "state": {out.State}}.Encode()
}

// TestOIDCAtVault logs in at Vault's identity/oidc provider, with a confidential and a public client.
func TestOIDCAtVault(t *testing.T) {
	program := os.Getenv("VAULT")
	if program == "" {
		t.Skip("without VAULT; see make interop NAME=oidc")
	}
	v, a := startVault(t, program), setUp(t, "", "init", "-node=fra-1")
	a.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(a.Dir, "token")))(t)))
	a.awaitLeader("dc1")
	client := harness.Good(api.NewClient(&api.Config{Address: a.url(""), Token: a.Token}))(t).ACL()
	listen := "localhost:" + harness.Port(t)
	redirects := []string{a.url("/ui/oidc/callback"), "http://" + listen + "/oidc/callback"}
	web := &http.Client{Jar: harness.Good(cookiejar.New(nil))(t)}
	get := func(address string) string {
		resp := harness.Good(web.Get(address))(t)
		defer resp.Body.Close()
		return string(harness.Good(io.ReadAll(resp.Body))(t))
	}

	for kind, algorithm := range map[string]string{"confidential": "RS256", "public": "ES256"} {
		v.do(`POST identity/oidc/key/%s {"algorithm":%q,"allowed_client_ids":["*"]}`, kind, algorithm)
		v.do(`POST identity/oidc/client/%[1]s {"client_type":%[1]q,"key":%[1]q,"assignments":["allow_all"],"redirect_uris":[%q,%q]}`,
			kind, redirects[0], redirects[1])
		registered := v.do("GET identity/oidc/client/%s", kind).Data
		v.do(`POST identity/oidc/provider/corp {"allowed_client_ids":[%q],"scopes_supported":["groups","profile"]}`, registered.ID)
		method := &api.ACLAuthMethod{Name: "company", Type: "oidc", Config: map[string]any{
			"OIDCDiscoveryURL": v.base + "/v1/identity/oidc/provider/corp", "OIDCClientID": registered.ID, "OIDCClientSecret": registered.Secret,
			"OIDCScopes": []string{"profile", "groups"}, "ListClaimMappings": map[string]string{"groups": "groups"}, "AllowedRedirectURIs": redirects,
		}}
		if algorithm != "RS256" {
			if _, _, err := client.AuthMethodCreate(method, nil); !strings.Contains(fmt.Sprint(err), algorithm) {
				t.Errorf("a method without JWTSupportedAlgs gets %v, want advice that names %s", err, algorithm)
			}
			method.Config["JWTSupportedAlgs"] = algorithm
		}
		_, _, err := client.AuthMethodCreate(method, nil)
		harness.Must(t, err)
		a.put("/v1/acl/binding-rule", `{"AuthMethod":"company","Selector":"admins in list.groups","BindType":"policy","BindName":"global-management"}`)

		token := harness.Good(loginByCommand(a, listen, func(address string) { get(v.authorize(address)) }))(t)
		consul(t, "", "drain", "-http-addr="+a.url(""), "-token="+token, "-for=1h", "-zone="+kind)
		if history := a.command("history"); !strings.Contains(history, "ann (") {
			t.Errorf("the history lacks the person:\n%s", history)
		}

		_, err = loginByCommand(a, listen, func(address string) { get(v.authorize(address) + "&error=access_denied&iss=https://other.example") })
		if !strings.Contains(fmt.Sprint(err), "another issuer") {
			t.Errorf("consul login reports the error of another issuer as %v", err)
		}

		click := harness.Good(http.NewRequest(http.MethodPost, a.url("/ui/.login"), strings.NewReader("method=company")))(t)
		click.Header = http.Header{"Origin": {a.url("")}, "Content-Type": {"application/x-www-form-urlencoded"}}
		resp := harness.Good(web.Do(click))(t)
		harness.Must(t, resp.Body.Close())
		_, address, _ := strings.Cut(resp.Header.Get("Refresh"), "url=")
		_, onward, _ := strings.Cut(get(v.authorize(address)), `class="button main" href="`)
		onward, _, _ = strings.Cut(onward, `"`)
		if page := get(a.url(onward)); !strings.Contains(page, "ann (") {
			t.Errorf("the web UI does not show the person of the %s client:\n%s", kind, page)
		}
		harness.Good(client.AuthMethodDelete("company", nil))(t)
	}
}
