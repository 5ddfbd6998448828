package signon_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/provider"
	"github.com/hashicorp/consul/api"
)

// configure writes the auth method with some keys replaced.
func (s site) configure(changes map[string]any) error {
	config := s.Config(callback)
	maps.Copy(config, changes)
	_, _, err := s.acl("fra1", s.Root).AuthMethodUpdate(&api.ACLAuthMethod{Name: "company", Config: config}, nil)
	return err
}

func (s site) bindService(selector, name string) {
	s.T.Helper()
	rule := &api.ACLBindingRule{AuthMethod: "company", Selector: selector, BindType: "service", BindName: name}
	_, _, err := s.acl("fra1", s.Root).BindingRuleCreate(rule, nil)
	s.Must(err)
}

func (s site) refusesPerson(changes provider.Claims, text string) {
	s.T.Helper()
	in, _ := s.begin(changes)
	s.refuses(in, text)
}

func (s site) logged() string {
	var text strings.Builder
	for _, line := range s.Nodes["fra1"].Logs.All() {
		fmt.Fprintln(&text, line.Message, line.ContextMap())
	}
	return text.String()
}

func TestWithheldGroups(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.bindService(`list.groups not contains contractors`, "staff")
		elsewhere := map[string]string{"groups": "src1"}
		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u1"}})
		harness.Good(s.logIn(provider.Claims{"groups": nil}))(t)
		s.refusesPerson(provider.Claims{"groups": nil, "_claim_names": elsewhere}, "reads list.groups, but the provider has withheld")

		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u1", "_claim_names": elsewhere}})
		s.refusesPerson(provider.Claims{"groups": nil, "_claim_names": map[string]string{"other": "src2"}}, "withheld")
		s.bindService("", "guest")
		token := harness.Good(s.logIn(provider.Claims{"groups": nil}))(t)
		if got := token.ServiceIdentities; len(got) != 1 || got[0].ServiceName != "guest" {
			t.Errorf("a person whose groups are withheld gets %+v, want only guest", got)
		}

		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u1", "groups": "admins"}})
		if token := harness.Good(s.logIn(provider.Claims{"groups": nil, "_claim_names": elsewhere}))(t); len(token.Policies) != 1 {
			t.Errorf("groups from UserInfo grant %+v, want one policy", token.Policies)
		}
	})
}

func TestUnverifiedEmail(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.Must(s.configure(map[string]any{"ClaimMappings": map[string]string{"email": "email"}}))
		s.bindService(`value.email == "`+provider.Person+`"`, "boss")
		const why = "reads value.email, but the provider marks that email address as not verified"
		none := []string{}
		harness.Good(s.logIn(provider.Claims{"groups": none}))(t)
		s.refusesPerson(provider.Claims{"groups": none, "email_verified": false}, why)
		if token := harness.Good(s.logIn(provider.Claims{"email_verified": "false"}))(t); len(token.ServiceIdentities) > 0 {
			t.Errorf("an unverified address grants %+v, want only the rights of the group", token.ServiceIdentities)
		}

		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u1", "email": provider.Person, "email_verified": false}})
		s.refusesPerson(provider.Claims{"groups": none, "email_verified": nil}, why)
		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u1", "email": provider.Person}})
		s.refusesPerson(provider.Claims{"groups": none, "email": nil, "email_verified": false}, why)
		harness.Good(s.logIn(provider.Claims{"groups": none, "email_verified": nil}))(t)
	})
}

func TestUnavailableUserInfo(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		s.Must(s.configure(map[string]any{"ClaimMappings": map[string]string{"given_name": "first"}}))
		s.bindService(`ops in list.groups`, "ops-${value.first}")
		token := harness.Good(s.logIn(provider.Claims{"email": nil, "upn": "ann@corp.example"}))(t)
		if _, self := s.Nodes["fra1"].Send(token.SecretID, "GET /v1/acl/token/self"); !strings.Contains(self, `"ann@corp.example (u1)"`) {
			t.Errorf("got %s, want the upn with its subject", self)
		}
		const failure = "identity provider does not answer"
		s.refusesPerson(provider.Claims{"groups": []string{"admins", "ops"}}, failure)
		s.bindService("", "guest")
		s.refusesPerson(provider.Claims{"groups": nil}, failure)
		s.Behave(provider.Quirks{UserInfo: provider.Claims{"sub": "u2"}})
		s.refusesPerson(nil, failure)
	})
}

func TestLogShowsWhatCame(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		guest := provider.Claims{"groups": []string{"/guests"}, "roles": "unmapped"}
		s.refusesPerson(guest, "no binding rule")
		if got := s.logged(); strings.Contains(got, "/guests") {
			t.Errorf("the log has claims without VerboseOIDCLogging:\n%s", got)
		}
		s.Must(s.configure(map[string]any{"VerboseOIDCLogging": true}))
		in, idToken := s.begin(guest)
		s.refuses(in, "no binding rule")
		s.refusesPerson(provider.Claims{"aud": []string{provider.ClientID, "project-1"}}, `further audience ["project-1"]`)
		token := harness.Good(s.logIn(nil))(t)
		s.Must(s.configure(map[string]any{"OIDCClientSecret": "wrong-secret"}))
		s.refusesPerson(nil, "the log of the leader")
		log := s.logged()
		for text, want := range map[string]bool{
			"groups:[/guests]": true, "audience:consul": true, "roles": true, "project-1": true, "401 invalid_client AADSTS7000215": true,
			"unmapped": false, idToken: false, in.Code: false, token.SecretID: false, "wrong-secret": false,
		} {
			if strings.Contains(log, text) != want {
				t.Errorf("the log has %q: %t, want %t:\n%s", text, !want, want, log)
			}
		}
	})
}

func TestBothWaysOfSendingTheSecret(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for _, post := range []bool{true, true, false, false} {
			s.Behave(provider.Quirks{PostOnly: post})
			harness.Good(s.logIn(nil))(t)
		}
	})
}

func TestAdviceCanBeFollowed(t *testing.T) {
	withSite(t, func(t *testing.T, s site) {
		for _, tt := range []struct {
			quirks  provider.Quirks
			changes map[string]any
			want    string
		}{
			{provider.Quirks{Issuer: provider.Issuer + "/{tenantid}/v2.0"}, nil, "ID in place of {tenantid}"},
			{provider.Quirks{Issuer: "http://inside:8080"}, nil, "correct the provider's settings"},
			{provider.Quirks{}, map[string]any{"OIDCDiscoveryURL": provider.Issuer + "/realm"}, "check OIDCDiscoveryURL"},
			{provider.Quirks{}, map[string]any{"OIDCDiscoveryURL": provider.Issuer + "/.well-known/openid-configuration"}, "from its end"},
			{provider.Quirks{Algorithms: `["RS256","EdDSA"]`}, map[string]any{"JWTSupportedAlgs": nil}, "signs ID tokens with [EdDSA]"},
			{provider.Quirks{Algorithms: `["HS256"]`}, nil, "no supported algorithm"},
		} {
			s.Behave(tt.quirks)
			s.WantRefusal(s.configure(tt.changes), tt.want)
		}
	})
}
