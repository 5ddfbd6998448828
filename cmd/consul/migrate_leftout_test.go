package main

import (
	"slices"
	"strings"
	"testing"
)

// TestMigrateNamesWhatItLeavesOut has a source with every kind of entry that Consul lacks.
func TestMigrateNamesWhatItLeavesOut(t *testing.T) {
	from, to := startSide(t, migratedSecret(1e9)), startSide(t, migratedSecret(2e9))
	const accessor = "acce5504-0000-4000-8000-000000000000"
	fill := func(s *side) {
		s.put("/v1/dns/zones/corp.example", "{}")
		s.put("/v1/dns/keys/dhcp", `{"Zone":"corp.example"}`)
		s.put("/v1/config", `{"Kind":"traffic-policy","Name":"web","Weighted":true}`)
		s.put("/v1/acl/block/"+accessor, "{}")
		s.put("/v1/drain", `{"Zone":"a","For":"1h"}`)
	}
	entries := []string{
		`dns-zones "corp.example`, `tsig-keys "dhcp`, `traffic-policies "web"`, `blocked-tokens "` + accessor, `drains "availability zone a"`,
	}
	want := func(word string, code int, entries []string, flags ...string) {
		t.Helper()
		got, out, _ := execute(t, slices.Concat(
			[]string{"migrate", "-http-addr=" + to.addr, "-token=" + to.token, "-source-token-file=" + from.tokenFile}, flags, []string{from.addr})...)
		for _, e := range entries {
			if !strings.Contains(out, word+": "+e) {
				t.Errorf("%v: the output lacks %s: %s:\n%s", flags, word, e, out)
			}
		}
		if got != code || strings.Contains(out, "no difference") != (code == 0) {
			t.Errorf("%v: exit code %d, want %d:\n%s", flags, got, code, out)
		}
	}
	from.put("/v1/acl/token", `{"AccessorID":%q}`, accessor)
	fill(from)
	want("blocked", 2, entries, "-dry-run")
	want("blocked", 2, entries)
	want("blocked", 2, entries[3:4], "-only=tokens")
	want("", 0, nil, "-only=keys")
	fill(to)
	want("skip", 0, entries)
	from.put("/v1/dns/records", `{"Changes":[{"Verb":"set","Name":"a.corp.example","Type":"A","Data":["10.0.0.1"]}]}`)
	want("blocked", 2, entries[:1])
}
