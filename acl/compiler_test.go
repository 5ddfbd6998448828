package acl

import (
	"fmt"
	"strings"
	"testing"
)

func largePolicy(prefix string) *Policy {
	var rules strings.Builder
	for i := range 500 {
		fmt.Fprintf(&rules, "service \"%s%d\" { policy = \"read\" }\n", prefix, i)
	}
	return &Policy{Name: prefix, Rules: rules.String()}
}

func TestCompilerSharesLargeRules(t *testing.T) {
	var c Compiler
	compile := func(o Options, policies ...*Policy) *Authorizer {
		t.Helper()
		g := Grants{Policies: policies}
		a, fingerprint, err := c.Compile(g, "dc1", o)
		if err != nil || fingerprint != g.Fingerprint("dc1") {
			t.Fatalf("Compile = %q, %v; want the fingerprint of the grants", fingerprint, err)
		}
		return a
	}
	first := compile(Options{}, largePolicy("a"))
	if compile(Options{}, largePolicy("a")) != first {
		t.Error("equal rules were compiled twice")
	}
	if !compile(Options{DefaultAllow: true}, largePolicy("a")).Allowed(Service, "other", Read) {
		t.Error("the rules of another default policy were shared")
	}
	with := compile(Options{}, largePolicy("a"), &Policy{Rules: `service "a1" { policy = "deny" }`})
	if with.Allowed(Service, "a1", Read) || !with.Allowed(Service, "a2", Read) || !first.Allowed(Service, "a1", Read) {
		t.Error("a second policy is not in effect, or has changed the shared rules")
	}
	if len(c.parsed) != 1 {
		t.Errorf("%d policies are kept as parsed, want only the large one", len(c.parsed))
	}
	for i := range 2 * maxCompiled {
		prefix := fmt.Sprint("p", i, "-")
		if a := compile(Options{}, largePolicy(prefix)); !a.Allowed(Service, prefix+"1", Read) || a.Allowed(Service, "a1", Read) {
			t.Errorf("policy %s has got the rules of another one", prefix)
		}
	}
	if len(c.parsed) > maxCompiled || len(c.compiled) > maxCompiled {
		t.Errorf("%d parsed and %d compiled rules are kept, want at most %d of each", len(c.parsed), len(c.compiled), maxCompiled)
	}
	if _, _, err := c.Compile(Grants{Policies: []*Policy{{Rules: largePolicy("a").Rules + "{"}}}, "dc1", Options{}); err == nil {
		t.Error("Compile accepts invalid rules")
	}
}
