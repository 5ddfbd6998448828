package acl

import (
	"fmt"
	"testing"
)

func TestDryRun(t *testing.T) {
	rules, err := Parse(`key_prefix "own/" { policy = "write" } key "secret" { policy = "deny" }`)
	if err != nil {
		t.Fatal(err)
	}
	for allow, expected := range map[bool]string{
		true:  `[true false true true true false] [key:write on "a" node:read on all names]`,
		false: `[true false false false false false] []`,
	} {
		var reported []Permission
		who := &Principal{Authorizer: NewAuthorizer(rules, Options{DefaultAllow: !allow}).WithDefault(allow)}
		who = who.DryRun(func(p Permission) { reported = append(reported, p) })
		decided := []bool{
			who.Allowed(Key, "own/a", Write), who.Allowed(Key, "secret", Read), who.Need(Key, "a", Write) == nil,
			who.Allowed(Key, "b", Write), who.Under(Node, "", Read), who.Allowed(ACL, "", Read),
		}
		want(t, fmt.Sprint("allow=", allow), fmt.Sprint(decided, reported), expected)
	}
}
