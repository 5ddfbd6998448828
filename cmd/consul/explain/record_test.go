package explain

import (
	"context"
	"strings"
	"testing"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
)

func corpZone(t *testing.T) *dnszone.Zone {
	return zones.New(t, "corp.example", dnszone.Settings{}, "set *.apps.corp.example ALIAS web.service.consul",
		"set@dc1 a.corp.example A 10.0.0.7", "set a.corp.example TXT secret", "set sub.corp.example NS ns.example")
}

func (s sites) Zones(context.Context) *dnszone.List { return dnszone.ListOf(s.zones) }

func (s sites) Zone(context.Context, string, string) (*dnszone.Zone, view.State, error) {
	return s.zones[0], view.State{}, nil
}

func TestRecords(t *testing.T) {
	const zone, web = `dns_zone "corp.example" { policy = "read" } `, `service "web" { policy = "read" } node_prefix "" { policy = "read" }`
	for _, tt := range []struct {
		rules              rights
		name, want, absent string
	}{
		{zone, "a.corp.example", `DNS zone corp.example Match the name a.corp.example Record A 10.0.0.7 (in dc1 only) Record TXT "secret"`, "token"},
		{zone, "b.corp.example", "Match none; the closest name that exists is corp.example", "secret"},
		{zone, "a.sub.corp.example", "Match the delegation of sub.corp.example Record NS ns.example.", "secret"},
		{web, "a.corp.example", "lacks permission 'dns_zone:read'", "secret"},
		{web, "x.apps.corp.example", "lacks permission 'dns_zone:read'", "ALIAS"},
		{zone + web, "x.apps.corp.example", "the wildcard *.apps.corp.example Record ALIAS web.service.consul. Kind service", "your token"},
		{zone + web, "x.apps.corp.example", "Drain d1", "your token"},
		{zone, "x.apps.corp.example", "your token needs service:read", "Drain d1"},
	} {
		out, _ := run(agent(t, tt.rules), "", tt.name)
		if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, tt.want) || strings.Contains(text, tt.absent) {
			t.Errorf("%s with %s: want %q and not %q in:\n%s", tt.name, tt.rules, tt.want, tt.absent, out)
		}
	}
}
