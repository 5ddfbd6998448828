package acl

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// The cases were accepted by Consul 1.7.3.
func TestRulesThatConsulAccepts(t *testing.T) {
	const write = `key_prefix "" { policy = "write" }`
	for _, c := range []struct{ text, means, warning string }{
		{`namespace_prefix "" { ` + write + ` }`, "", `rules:1:1: "namespace_prefix" has no effect`},
		{`namespace "default" { acl = "write" ` + write + ` }`, "", "there are no namespaces"},
		{`namespace "other" { ` + write + ` }`, "", "there are no namespaces"},
		{`partition "other" { mesh = "write" ` + write + ` }`, "", "there are no partitions"},
		{`{"partition_prefix": {"": {"namespace_prefix": {"": {"acl": "write"}}}}}`, "", "there are no partitions"},
		{write + ` namespace_prefix "" { key_prefix "" { policy = "deny" } }`, write, "neither grants nor denies"},
		{`identity "a" { policy = "write" }`, "", `"identity" has no effect`},
		{`keyprefix "" { policy = "write" }`, "", `the nearest valid key is "key_prefix"`},
		{`key_prefix "" { policy = "write" intentions = "read" }`, write, `rules:1:34: "intentions" has no effect`},
		{`Key_Prefix "" { Policy = "WRITE" } key "A" { policy = "Deny" }`, write + ` key "A" { policy = "deny" }`, ""},
		{`operator = "Write" service "a" { policy = "read" intentions = "Write" } service_prefix "b" { policy = "deny" }`,
			`operator = "write" service "a" { policy = "read" intentions = "write" } service_prefix "b" { policy = "deny" }`, ""},
		{write + ` key_prefix "" { policy = "read" }`, write, ""},
		{`key_prefix "" { policy = "deny" } ` + write, `key_prefix "" { policy = "deny" }`, ""},
		{`{"key_prefix": [{"": [{"policy": "write",},],},], "key": {"a\",}": {"policy": "deny"}},}`,
			write + ` key "a\",}" { policy = "deny" }`, ""},
	} {
		got, err := Parse(c.text)
		if err != nil {
			t.Errorf("Parse(%q) failed: %v", c.text, err)
			continue
		}
		if warnings := fmt.Sprint(got.Warnings); !strings.Contains(warnings, c.warning) || (c.warning == "" && warnings != "[]") {
			t.Errorf("%s: warnings %s", c.text, warnings)
		}
		if want, err := Parse(c.means); err != nil || !reflect.DeepEqual(Merge(got), Merge(want)) {
			t.Errorf("%s does not mean %s: %v", c.text, c.means, err)
		}
	}
}
