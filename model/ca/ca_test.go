package ca_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"consul.internal/model/ca"
)

// FuzzID checks that a name is refused, or comes back unchanged out of its URI.
func FuzzID(f *testing.F) {
	for _, name := range []string{"web", "", "a/b", "a%2Fb", "a b", "*", "büro", "a?b#c", "a,b", "..", "a\nb", "\xff", "x/svc/db", strings.Repeat("a", 513)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		for _, id := range []ca.ID{{Service: name}, {Agent: name}} {
			id.TrustDomain, id.Datacenter = "t.consul", "svc"
			u, err := url.Parse(id.URI().String())
			if err != nil {
				t.Fatal(err)
			}
			if got, err := ca.ParseID([]*url.URL{u}); (err == nil) != (ca.CheckName(name) == nil) || (err == nil && got != id) {
				t.Errorf("%s is read as %+v, %v", u, got, err)
			}
		}
	})
}

func TestCheckDNSName(t *testing.T) {
	for name, want := range map[string]bool{
		"localhost": true, "*.example.org": true, "client.dc1.corp.example": true, "server.example.org": true,
		"server.dc1.corp.example": false, "SERVER.dc2.Corp.example.": false, "*.dc1.corp.example": false, "n1.server.dc1.corp.example": false,
		"": false, "a,server.dc1.corp.example": false, "a b": false, "s*.dc1.corp.example": false, "server.dc1.corp.example..": false,
	} {
		if err := ca.CheckDNSName(name, "corp.example."); (err == nil) != want {
			t.Errorf("CheckDNSName(%q) = %v, want success: %t", name, err, want)
		}
	}
}

func invalidSettings() map[string]string {
	return map[string]string{
		`{"LeafCertTTL": "-1h"}`: "greater or equal than 1h", `{"LeafCertTTL": 1e300}`: "must be a duration", `{"LeafCertTTL": "72"}`: "must be a duration",
		`{"CSRMaxPerSecond": "NaN"}`: "must be a number", `{"CSRMaxConcurrent": -1}`: "whole number", `{"PrivateKeyBits": 256.5}`: "whole number",
		`{"PrivateKey": ["x"]}`: "must be a string", `{"leaf_dns_names": "yes"}`: "true or false", `{"cluster_id": "x/y"}`: "not a UUID",
		`{"leaf_cert_ttl": "2h", "LeafCertTTL": "3h"}`: "same setting", `{"Address": "vault:8200", "VaultSettings": 1}`: "needs an Address",
		`{"Address": "http://v", "Token": "t", "RootPKIPath": "p", "IntermediatePKIPath": "p/"}`: "must differ",
	}
}

func FuzzSettings(f *testing.F) {
	for text := range invalidSettings() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c := ca.Config{Provider: ca.Vault}
		_ = json.Unmarshal([]byte(text), &c.Config) // what was decoded until an error is an input too
		s, err := c.Settings()
		if !strings.Contains(fmt.Sprint(err), invalidSettings()[text]) || (err == nil && (s.LeafCertTTL < ca.MinLeafTTL || s.CSRMaxConcurrent < 0)) {
			t.Errorf("Settings of %s = %+v, %v; want settings within their limits or an error with %q",
				text, s, err, invalidSettings()[text])
		}
	})
}

func TestSecrets(t *testing.T) {
	stored := ca.Config{Provider: ca.Vault, Config: map[string]any{
		"Address": "https://a", "token": "s3cret", "private_key": "s3cret",
		"RootCert": "BEGIN EC PRIVATE KEY s3cret", "AuthMethod": map[string]any{"jwt": "s3cret"},
	}}
	shown := stored.Shown()
	if back, err := shown.WithSecretsOf(stored); strings.Contains(fmt.Sprint(shown), "s3cret") || err != nil || fmt.Sprint(back) != fmt.Sprint(stored) {
		t.Errorf("shown as %v, written back as %v, %v", shown, back, err)
	}
	shown.Config["Address"] = "https://b"
	if _, err := shown.WithSecretsOf(stored); err == nil {
		t.Error("the stored token would be sent to another address")
	}
}
