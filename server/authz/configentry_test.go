package authz

import (
	"testing"

	"consul.internal/model/configentry"
)

func TestDefaultPolicyNeedsSomeRight(t *testing.T) {
	for rules, want := range map[string]bool{
		``:                                       false,
		writeN1:                                  false,
		`service "web" { policy = "deny" }`:      false,
		`service "web" { policy = "read" }`:      true,
		`service_prefix "w" { policy = "read" }`: true,
		`operator = "read"`:                      true,
	} {
		if got := filterOf(t, rules).Entry(&configentry.Entry{Kind: configentry.KindTrafficPolicy, Name: "*"}); got != want {
			t.Errorf("with the rules %q, reading * is %v", rules, got)
		}
	}
}
