package configs

import (
	"fmt"
	"slices"
	"testing"

	"consul.internal/internal/hclconf"
)

// TestRenew checks that the value of an older key moves to the current key, unless that
// is set too.
func TestRenew(t *testing.T) {
	for _, tt := range []struct{ text, want, warning string }{
		{`dc = "a"`, `map[datacenter:a]`, "x.hcl:1:1: dc is a deprecated name for datacenter; use the new name"},
		{"dc = \"a\"\ndatacenter = \"b\"", `map[datacenter:b]`, "x.hcl:1:1: dc is ignored because its replacement, datacenter, is also set"},
		{`datacenter = "b"`, `map[datacenter:b]`, ""},
		{`recursor = "1.1.1.1"`, `map[recursors:[1.1.1.1]]`, "x.hcl:1:1: recursor is a deprecated name for recursors; use the new name"},
		{"start_join = [\"a\"]\nretry_join = [\"b\"]", `map[retry_join:[b a]]`, "x.hcl:1:1: start_join is a deprecated name for retry_join; use the new name"},
		{`acl_ttl = "1s"`, `map[acl:map[token_ttl:1s]]`, "x.hcl:1:1: acl_ttl is a deprecated name for acl.token_ttl; use the new name"},
		{"acl { enabled = true }\nacl_token = \"t\"", `map[acl:map[enabled:true tokens:map[default:t]]]`,
			"x.hcl:2:1: acl_token is a deprecated name for acl.tokens.default; use the new name"},
		{"acl_token = \"t\"\nacl = 5", `map[acl:5]`, "x.hcl:1:1: acl_token is ignored because its replacement, acl.tokens.default, is also set"},
		{`atlas_join = true`, `map[]`, "x.hcl:1:1: atlas_join is obsolete and has no effect; remove it"},
	} {
		root, err := hclconf.Parse("x.hcl", []byte(tt.text))
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		if tt.warning != "" {
			want = []string{tt.warning}
		}
		if got := Renew(root); !slices.Equal(got, want) {
			t.Errorf("%s: warnings %q, want %q", tt.text, got, tt.warning)
		}
		if got := fmt.Sprint(root.Any()); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.text, got, tt.want)
		}
	}
}
