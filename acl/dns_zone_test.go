package acl_test

import (
	"strings"
	"testing"

	"consul.internal/acl"
)

func zoneAccess(a *acl.Authorizer, zone string) acl.Access {
	for _, want := range []acl.Access{acl.Write, acl.Read} {
		if a.Allowed(acl.DNSZone, zone, want) {
			return want
		}
	}
	return acl.Deny
}

func TestZoneRules(t *testing.T) {
	const strict = `dns_zone "." { policy = "read" }
		dns_zone "Corp.Example." { policy = "write" }
		dns_zone "secret.corp.example" { policy = "deny" }`
	translated, err := acl.Translate(strict)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{strict, translated, strings.ToUpper(strict) + "\ndns_zone \"\" { policy = \"read\" }",
		`{"dns_zone": {"": {"policy": "read"}, "corp.example": {"policy": "write"}, "secret.corp.example": {"policy": "deny"}}}`} {
		a := acl.NewAuthorizer(rules(t, text), acl.Options{})
		for zone, want := range map[string]acl.Access{
			"corp.example": acl.Write, "CORP.example.": acl.Write, "a.b.corp.example": acl.Write, "topsecret.corp.example": acl.Write,
			"example": acl.Read, "mycorp.example": acl.Read, "corporate.example": acl.Read, "corp.example.org": acl.Read,
			`a\.corp.example`: acl.Read, "secret.corp.example": acl.Deny, "a.secret.corp.example": acl.Deny,
		} {
			if got := zoneAccess(a, zone); got != want {
				t.Errorf("%s: %s, want %s, with %s", zone, got, want, text)
			}
		}
		if a.Under(acl.DNSZone, "", acl.Read) || a.Under(acl.DNSZone, "corp.example", acl.Read) ||
			!a.Under(acl.DNSZone, "a.corp.example", acl.Write) || !a.Any(acl.DNSZone, "example", acl.Write) ||
			a.Any(acl.DNSZone, "org", acl.Write) {
			t.Errorf("Under or Any is wrong with %s", text)
		}
	}
	both := rules(t, `dns_zone "A.example" { policy = "write" }`, `dns_zone "a.example." { policy = "deny" }`)
	if a := acl.NewAuthorizer(both, acl.Options{DefaultAllow: true}); zoneAccess(a, "a.example") != acl.Deny ||
		zoneAccess(a, "b.example") != acl.Write {
		t.Error("deny must win, and the default must apply to other zones")
	}
	for text, want := range map[string]string{
		`dns_zone "a..b" { policy = "read" }`: "not a DNS name",
		`dns_zone "*.b" { policy = "read" }`:  "wildcard",
		`dns_zone "b" { policy = "list" }`:    `Invalid dns_zone policy: "list"`,
	} {
		if _, err := acl.Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want an error with %q", text, err, want)
		}
	}
}

func TestBuiltinPoliciesImplyZones(t *testing.T) {
	for p, want := range map[*acl.Policy]acl.Access{
		acl.Builtin()[0]: acl.Write,
		acl.Builtin()[1]: acl.Read,
		(&acl.TemplatedPolicy{TemplateName: "builtin/dns"}).Policy(): acl.Read,
		(&acl.ServiceIdentity{ServiceName: "web"}).Policy():          acl.Deny,
	} {
		builtin, own := acl.Grants{Policies: []*acl.Policy{p}}, acl.Grants{Policies: []*acl.Policy{{ID: "own", Rules: p.Rules}}}
		a, _ := builtin.Authorizer("dc1", acl.Options{})
		b, _ := own.Authorizer("dc1", acl.Options{})
		if zoneAccess(a, "corp.example") != want || zoneAccess(b, "corp.example") != acl.Deny || strings.Contains(p.Rules, "dns_zone") {
			t.Errorf("%s: %s, and its copy %s", p.Description, zoneAccess(a, "corp.example"), zoneAccess(b, "corp.example"))
		}
		if same := builtin.Fingerprint("dc1") == own.Fingerprint("dc1"); same != (want == acl.Deny) {
			t.Errorf("%s has the fingerprint of its copy: %v", p.Description, same)
		}
	}
}
