package configs

import (
	"fmt"
	"strings"
	"testing"
)

// TestErrorsQuoteNoSecret makes common mistakes with each key that can hold a secret. An error must have a position, but no part of
// the secret.
func TestErrorsQuoteNoSecret(t *testing.T) {
	const check = `check { name = "x", http = "http://127.0.0.1:9/", interval = "1h", %s }`
	places := []struct{ block, key string }{
		{"%s", "encrypt"}, {"%s", "acl_token"}, {"%s", "retry_join"}, {"acl { %s }", "tokens"}, {"acl { tokens { %s } }", "default"},
		{"acl { tokens { %s } }", "initial_management"}, {"dns_config { %s }", "cookie_secret"},
		{`dns_config { transfer { key "k" { %s } } }`, "secret"}, {"connect { ca_config { %s } }", "private_key"},
		{`service { name = "x", %s }`, "token"}, {check, "header"}, {check, "body"}, {check, "args"},
		{fmt.Sprintf(check, "header { %s }"), "Authorization"}, {fmt.Sprintf(check, "header { %s }"), "X-Custom"},
		{"ui_config { metrics_proxy { add_headers { %s } } }", "value"}, {"snapshots { %s }", "command"},
		{`watch { type = "services", handler_type = "http", http_handler_config { path = "http://h/", header { %s } } }`, "X-Key"},
	}
	mistakes := []string{`K = S`, `K = "S"`, `K = [S]`, `K = ["S"]`, `K = ["a" S]`, `K "S"`, `K S`, "K S\n", `K = "S`, `K: 'S'`, `K = “S”`}
	secrets := []string{
		"b7f3c1d2-5e6a-4b8c-9d21-6e4f8a7b3c10", "17f3c1d2-5e6a-4b8c-9d21-6e4f8a7b3c10", "73915264-5e6a-4b8c-9d21-6e4f8a7b3c10",
		"pUqJrVy/VRj5jsiYEkM+tFQYfWyJIv4s3XkvDwy7Cu5s=", "hunter2", "73915264",
	}
	try := func(text, secret string) {
		t.Helper()
		in := &Input{Dev: true, CheckOnly: true, Fragments: []string{text}}
		_, warnings, err := Resolve(in, testHost())
		got := fmt.Sprint(err, warnings)
		if strings.Contains(got, secret[:6]) || strings.Contains(got, secret[len(secret)-6:]) {
			t.Errorf("%s\nquotes the secret: %s", text, got)
		}
		if err != nil && !strings.Contains(got, "flags-0.hcl:") {
			t.Errorf("%s\nhas an error without a position: %v", text, err)
		}
	}
	for _, at := range places {
		for _, mistake := range mistakes {
			for _, secret := range secrets {
				if at.key == "retry_join" && mistake == `K = ["S"]` {
					secret = "Provider=aws secret_access_key=" + secret
				}
				try(fmt.Sprintf(at.block, strings.NewReplacer("K", at.key, "S", secret).Replace(mistake)), secret)
			}
		}
	}
	for _, text := range []string{
		`acl = "S"`, `tokn = S`, `"S"`, `acl { tokens { "S" = "" } }`, `{"acl": {"tokens": "S"}}`, `service { token = "" "S" }`,
		fmt.Sprintf(check, `header { "Authorization: Bearer S" }`), fmt.Sprintf(check, `header { "Authorization: Bearer S" = [""] }`),
		fmt.Sprintf(check, `header { "Authorization: Bearer S" = "" }`), `ui_config { metrics_proxy { add_headers { name = "X-Key: S" } } }`,
		"encrypt = <<S\n", `recursors = ["https://u:S@10.0.0.1/"]`, `recursors = ["u:S@10.0.0.1"]`,
	} {
		try(strings.ReplaceAll(text, "S", secrets[0]), secrets[0])
	}
	for _, text := range []string{`key = "k:hunter2"`, `key { k = "hunter2" }`, `key { k = hunter2 }`, `key = hunter2`, `key "k" "hunter2"`} {
		try("dns_config { transfer { "+text+" } }", "hunter2")
	}
}
