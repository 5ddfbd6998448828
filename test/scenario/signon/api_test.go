package signon_test

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/capability"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/provider"
	"github.com/hashicorp/consul/api"
)

func TestMain(m *testing.M) {
	_ = os.Setenv("NO_PROXY", provider.IP) // fails only for an invalid name
	lab.Main(m)
}

const callback, proxied = lab.URL + "/ui/oidc/callback", "https://127.0.0.1:8500"

// site is an enrolled cluster with the auth method "company", whose group "admins" may do everything.
type site struct {
	*lab.Fleet
	*provider.Provider
}

func withSite(t *testing.T, test func(*testing.T, site)) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		p, stop := provider.Start(f.T, f.Net)
		defer stop()
		s := site{f, p}
		s.create("company", "global")
		test(f.T, s)
	})
}

func (s site) acl(at, token string) *api.ACL {
	config := &api.Config{Address: lab.URL, Token: token, HttpClient: &http.Client{Transport: s.Nodes[at].Transport()}}
	return harness.Good(api.NewClient(config))(s.T).ACL()
}

func (s site) create(name, locality string) {
	root := s.acl("fra1", s.Root)
	_, _, method := root.AuthMethodCreate(
		&api.ACLAuthMethod{Name: name, Type: "oidc", TokenLocality: locality, Config: s.Config(callback, proxied+"/ui/oidc/callback")}, nil)
	_, _, rule := root.BindingRuleCreate(
		&api.ACLBindingRule{AuthMethod: name, Selector: `"admins" in list.groups`, BindType: "policy", BindName: "global-management"}, nil)
	s.Must(method, rule)
}

// begin returns the request that finishes a new login, and its ID token.
func (s site) begin(changes provider.Claims) (*api.ACLOIDCCallbackParams, string) {
	s.T.Helper()
	address, _, err := s.acl("fra1", "").OIDCAuthURL(
		&api.ACLOIDCAuthURLParams{AuthMethod: "company", RedirectURI: callback, ClientNonce: "mine", Meta: map[string]string{"name": "mallory"}}, nil)
	s.Must(err)
	q, token := s.Authorize(address, changes)
	return &api.ACLOIDCCallbackParams{AuthMethod: "company", State: q.Get("state"), Code: q.Get("code"), ClientNonce: "mine"}, token
}

func (s site) finish(in *api.ACLOIDCCallbackParams) (*api.ACLToken, error) {
	token, _, err := s.acl("fra1", "").OIDCCallback(in, nil)
	return token, err
}

func (s site) logIn(changes provider.Claims) (*api.ACLToken, error) {
	in, _ := s.begin(changes)
	return s.finish(in)
}

func (s site) refuses(in *api.ACLOIDCCallbackParams, text string) {
	s.T.Helper()
	if _, err := s.finish(in); err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), provider.ClientSecret) {
		s.T.Errorf("the login has returned %v, want %q without the client secret", err, text)
	}
}

func TestRefusals(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for text, changes := range map[string]provider.Claims{
			"nonce": {"nonce": "other"}, "its nonce": {"nonce": nil}, "audience": {"aud": "other"}, "issuer": {"iss": "https://other"},
			"further audience": {"aud": []string{provider.ClientID, "other"}}, "azp": {"azp": "other"}, "exp,": {"exp": nil}, "sub": {"sub": nil},
			"expired": {"exp": time.Now().Unix() - 120}, "algorithm": {"unsigned": true}, "no binding rule": {"groups": []string{"guests"}},
		} {
			in, _ := s.begin(changes)
			s.refuses(in, text)
		}
		s.create("second", "")
		good, bare := s.begin(nil)
		other, _ := s.begin(nil)
		for text, change := range map[string]func(*api.ACLOIDCCallbackParams){
			"refused the code": func(in *api.ACLOIDCCallbackParams) { in.State = other.State },
			"another browser":  func(in *api.ACLOIDCCallbackParams) { in.ClientNonce = "" },
			"log in again":     func(in *api.ACLOIDCCallbackParams) { in.AuthMethod = "second" },
			"this login":       func(in *api.ACLOIDCCallbackParams) { in.State = "AAAA" },
		} {
			in := *good
			change(&in)
			s.refuses(&in, text)
		}
		if token := harness.Good(s.finish(good))(t); token.ExpirationTime.Sub(token.CreateTime) != 8*time.Hour {
			t.Errorf("the token %+v does not last eight hours", token)
		}
		s.refuses(good, "was used")
		s.WantDenied("fra1", "", "POST /v1/acl/oidc/auth-url", `{"AuthMethod":"company","RedirectURI":"`+callback+`/"}`, "redirect address")
		_, _, err := s.acl("fra1", "").Login(&api.ACLLoginParams{AuthMethod: "company", BearerToken: bare}, nil)
		s.WantRefusal(err, "takes no bearer token")
		time.Sleep(11 * time.Minute)
		s.refuses(other, "has expired")
	})
}

func TestConfigurationOfTheOfficialClient(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		config := new(api.OIDCAuthMethodConfig).RenderToConfig()
		maps.Copy(config, s.Config(callback))
		s.Must(s.configure(config))
		harness.Good(s.logIn(nil))(t)
	})
}

func TestConfiguration(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for key, value := range map[string]any{
			"JWTSupportedAlgs": []string{"RS256"}, "OIDCClientUsePKCE": false, "OIDCClientAssertion": map[string]string{"KeyAlgorithm": "RS256"},
			"BoundIssuer": "x", "OIDCDiscoveryURL": "http://" + provider.IP, "AllowedRedirectURIs": []string{"http://consul.example/"},
			"OIDCClientID": "", "OIDCClientSecret": "<hidden>", "OIDCScope": "x", "OIDCLogoutURL": "https://a",
		} {
			config := s.Config(callback)
			config[key] = value
			_, _, err := s.acl("fra1", s.Root).AuthMethodCreate(&api.ACLAuthMethod{Name: "wrong", Type: "oidc", Config: config}, nil)
			s.WantRefusal(err, key)
		}
		_, err := s.Request("fra1", s.Root, "PUT /v1/acl/auth-method/company", `{"TokenNameFormat":"${value.name}"}`)
		s.WantRefusal(err, "TokenNameFormat")
		reader := s.CreateToken("fra", `"Policies":[{"Name":"builtin/global-read-only"}]`).SecretID
		for token, want := range map[string]int{s.Root: 2, reader: 0} {
			_, one := s.Nodes["fra1"].Send(token, "GET /v1/acl/auth-method/company")
			in := &rpc.ACLListRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: token}}}
			list := harness.Good(rpc.Call(t.Context(), s.Nodes["fra1"].Caller, rpc.ACLMethodList, in))(t)
			if got := strings.Count(fmt.Sprint(one, list.Methods[0].Config), provider.ClientSecret); got != want {
				t.Errorf("a token reads the client secret %d times, want %d", got, want)
			}
		}
		if got := s.Nodes["fra1"].Store.State().Snapshot().Level(); got != capability.SignOn {
			t.Errorf("a snapshot has the level %d, want %d", got, capability.SignOn)
		}
	})
}

func TestUnmappedClaimGrantsNothing(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		root := s.acl("fra1", s.Root)
		bind := func(selector string) error {
			_, _, err := root.BindingRuleCreate(&api.ACLBindingRule{AuthMethod: "company", Selector: selector, BindType: "service", BindName: "web"}, nil)
			return err
		}
		for _, selector := range []string{
			`guests not in list.gruops`, `guests not in list`, `value.groups != guests`, `all list.gruops as g { g != "guests" }`,
		} {
			s.WantRefusal(bind(selector), "maps no claim")
		}
		s.WantRefusal(bind(`a in list.groups and list.groups == ops`), `write "ops" in list.groups`)
		s.Must(bind(`guests not in list.groups`), bind(`groups in list and list.groups is not empty`), bind(""))
		harness.Good(s.logIn(nil))(t)
		config := s.Config(callback)
		delete(config, "ListClaimMappings")
		_, _, err := root.AuthMethodUpdate(&api.ACLAuthMethod{Name: "company", Config: config}, nil)
		s.Must(err)
		in, _ := s.begin(provider.Claims{"groups": []string{"guests"}})
		s.refuses(in, "maps no claim")
	})
}

func TestAbandonedLoginsAndNewKeys(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		first, _ := s.begin(nil)
		synctest.Wait()
		n := s.Nodes["fra1"]
		index := n.Store.Index()
		for range 10_000 {
			harness.Good(rpc.Call(t.Context(), n.Caller, rpc.OIDCBegin, &rpc.OIDCBeginRequest{AuthMethod: "company", RedirectURI: callback}))(t)
		}
		if got := n.Store.Index(); got != index {
			t.Errorf("the abandoned logins have written %d log entries", got-index)
		}
		harness.Good(s.finish(first))(t)
		s.Rotate()
		harness.Good(s.logIn(nil))(t)
	})
}

func TestSilentProviderAndNewLeader(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.Enrol("fra2", trust.Server, "fra")
		s.Enrol("fra3", trust.Server, "fra")
		time.Sleep(time.Minute)
		in, _ := s.begin(nil)
		s.Net.Cut(s.Leader().IP, provider.IP)
		s.refuses(in, "identity provider does not answer")
		s.Insist("fra1", "POST /v1/operator/raft/transfer-leader", "")
		s.refuses(in, "another leader")
		token := harness.Good(s.logIn(provider.Claims{"email_verified": false, "email": "boss\n@corp"}))(t)
		s.Insist("fra1", "PUT /v1/acl/token/"+token.AccessorID, `{"Description":"edited"}`)
		_, err := s.Request("fra1", s.Root, "PUT /v1/acl/token/"+token.AccessorID, `{"Name":"bob"}`)
		s.WantRefusal(err, "cannot be changed")
		if _, self := s.Nodes["fra1"].Send(token.SecretID, "GET /v1/acl/token/self"); !strings.Contains(self, `"Name":"boss?@corp (u1)"`) {
			t.Errorf("got %s, want an unverified name with its subject", self)
		}
	})
}
