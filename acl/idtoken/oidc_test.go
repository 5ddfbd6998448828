package idtoken

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
)

func TestMayMixUp(t *testing.T) {
	client := func(issuer, redirect string, sends bool) *Client {
		config := map[string]any{"OIDCDiscoveryURL": "https://" + issuer, "OIDCClientID": "c", "AllowedRedirectURIs": []string{"https://" + redirect}}
		c := harness.Good(NewClient(harness.Good(ReadOIDCConfig(config))(t), nil))(t)
		c.remote.keys.Store(&keySet{at: time.Now(), provider: metadata{SendsIssuer: sends}})
		return c
	}
	for other, want := range map[*Client]bool{
		client("b", "ui", false): true, client("b", "ui", true): false, client("a", "ui", false): false, client("b", "ui2", false): false,
	} {
		if got := client("a", "ui", true).MayMixUp(t.Context(), other); got != want {
			t.Errorf("MayMixUp(%+v) = %t, want %t", other.cfg, got, want)
		}
	}
}

func TestPerson(t *testing.T) {
	fits := strings.Repeat("a", 34)
	for want, c := range map[string]claims{
		"s":                  {},
		"a@b":                {"email": "a@b", "email_verified": true, "upn": "u"},
		"Ann (s)":            {"name": "Ann", "upn": "u"},
		"u (s)":              {"upn": "u", "unique_name": "n", "email_verified": true},
		`CORP\ann (s)`:       {"unique_name": `CORP\ann`},
		fits + " (s)":        {"name": fits},
		fits[:31] + "… (s)":  {"name": fits + "b"},
		fits[:29] + "b… (s)": {"name": fits[:29] + "bääää"},
	} {
		if c["sub"] = "s"; c.person() != want {
			t.Errorf("the person of %v is %q, want %q", c, c.person(), want)
		}
	}
}

func TestLooseForms(t *testing.T) {
	read := func(keys string) (*Config, error) {
		var in map[string]any
		harness.Must(t, json.Unmarshal([]byte(`{"OIDCDiscoveryURL":"https://a","OIDCClientID":"c",`+keys+`}`), &in))
		return ReadOIDCConfig(in)
	}
	want := harness.Good(read(`"AllowedRedirectURIs":["https://b"],"BoundAudiences":["a,b"],"JWTSupportedAlgs":["ES256"],"OIDCScopes":["email"],
		"ClaimMappings":{"x":"y"},"ListClaimMappings":{"g":"g","r":"r"},"OIDCClientUsePKCE":true`))(t)
	got := harness.Good(read(`"AllowedRedirectURIs":"https://b","boundaudiences":"a,b","JWTSupportedAlgs":"ES256","OIDCScopes":"email",
		"ClaimMappings":[{"x":"y"}],"ListClaimMappings":[{"g":"g"},{"r":"r"}],"OIDCClientUsePKCE":"true"`))(t)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the loose forms give %+v, want %+v", got, want)
	}
	for _, wrong := range []string{`"ClaimMappings":["x"]`, `"BoundAudiences":[{}]`, `"VerboseOIDCLogging":"loud"`, `"oidc":"false"`} {
		if _, err := read(`"AllowedRedirectURIs":"https://b",` + wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}
