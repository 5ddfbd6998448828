package acl

import (
	"fmt"
	"strings"
	"testing"
)

func TestDoubtful(t *testing.T) {
	for rule, meant := range map[string]string{
		`key "shop/secret/*"`: `key_prefix "shop/secret/"`, `key_prefix "/shop/secret/"`: `key_prefix "shop/secret/"`,
		`key "/shop/a"`: `key "shop/a"`, `key_prefix "/shop/*/secret"`: `key_prefix "shop/"`, `key "shop/"`: `key_prefix "shop/"`,
		`service "web-*"`: `service_prefix "web-"`, `NODE_prefix "*"`: `node_prefix ""`,
		`key "shop/a"`: "", `key_prefix "shop/"`: "", `key_prefix ""`: "", `event "/a"`: "", `dns_zone ""`: "",
	} {
		r, err := Parse(rule + ` { policy = "deny" }`)
		if err != nil {
			t.Fatal(err)
		}
		got := r.Doubtful()
		if len(got) != min(len(meant), 1) || !strings.HasSuffix(fmt.Sprint(got), meant+"]") {
			t.Errorf("Doubtful(%s) = %q, want the advice %q", rule, got, meant)
		}
	}
}
