package dnsserver

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

func TestExplainedSteps(t *testing.T) {
	s := newSite(t, func(c *Config) { c.ForwardZones = map[string][]string{"vpn.test": {adAddr}} })
	const ad = " at " + adAddr + ":53"
	public := " at " + s.public.addr.String()
	for _, tt := range []struct{ name, want string }{
		{"web.service.consul", ""},
		{"db.corp.example", "db: writable zone corp.example"},
		{"out.ad.test", "out: forwarded zone ad.test" + ad + " miss | www: recursors, because zone example.net falls through" + public + " miss"},
		{"toad.corp.example", "toad: writable zone corp.example | out: forwarded zone ad.test" + ad + " hit | " +
			"www: recursors, because zone example.net falls through" + public + " hit"},
		{"db.cloud.test", "db: recursors" + public + " miss | db: writable zone corp.example"},
		{"toweb.cloud.test", "toweb: recursors" + public + " miss | web: catalog"},
		{"www.open.ad.test", "www: recursors, by the exception open.ad.test" + public + " miss"},
		{"pc.vpn.test", "pc: forwarded zone vpn.test in this agent's file" + ad + " miss"},
		{"tosub.corp.example", "tosub: writable zone corp.example | pc: delegation of sub.corp.example" + ad + " miss"},
		{"pc.far.corp.example", "dc: forwarded zone ad.test, to find a server of far.corp.example" + ad + " miss | " +
			"pc: delegation of far.corp.example" + ad + " miss"},
		{"x.dead.test", "x: forwarded zone dead.test miss failed"},
	} {
		e, err := Direct{s: s.Server}.Explain(t.Context(), tt.name, "A", s.public.addr.Addr())
		if err != nil {
			t.Fatal(err)
		}
		var steps []string
		for _, step := range e.Steps {
			label, _, _ := strings.Cut(step.Name, ".")
			text := label + ": " + step.Who()
			if step.Server != "" {
				text += " at " + step.Server
			}
			if text += " " + step.Cache; strings.Contains(step.Error, deadAddr) {
				text += " failed"
			}
			steps = append(steps, strings.TrimSpace(text))
		}
		if got := strings.Join(steps, " | "); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
	e, err := Direct{s: s.Server}.Explain(t.Context(), "ring.corp.example", "A", s.public.addr.Addr())
	if err != nil || !strings.Contains(e.Note, "form a loop") {
		t.Errorf("a loop through a recursor: %+v, %v", e, err)
	}
}

func TestFlattenedInstanceIsGiven(t *testing.T) {
	s := newSite(t, nil)
	s.register("outside", "www.example.net", catalog.Passing)
	s.apply(zones.Feed(zones.New(t, "shop.test", dnszone.Settings{}, "set shop.test ALIAS outside.service.consul"))...)
	e, err := Direct{s: s.Server}.Explain(t.Context(), "shop.test", "A", s.public.addr.Addr())
	if err != nil || len(e.Instances) != 1 || !e.Instances[0].Given {
		t.Errorf("Explain = %+v, %v; want one instance, which is in the answer", e, err)
	}
}
